// Lines to paste into a program. Passwords come from the environment: what is pasted gets committed.

/** snippets returns connection code by language. @param {import('./data.js').Database} db @param {{host: string, port: number}} endpoint */
export function snippets({open_to_all: open, default_user: anonymous, oss_cluster: cluster, tls, mutual}, {host, port}) {
	const lines = (...all) => all.filter(Boolean).join('\n'), password = !open, user = !anonymous
	const address = `${host.includes(':') ? `[${host}]` : host}:${port}`, trust = 'trust ca.pem' + (mutual ? ', and present client.pem' : '')
	return {
		'redis-cli': [`redis-cli -h ${host}`, `-p ${port}${cluster ? ' -c' : ''}${user ? ' --user NAME' : ''}${password ? ' --askpass' : ''}`,
			tls && '--tls --cacert ca.pem', mutual && '--cert client.pem --key client.key'].filter(Boolean).join(' \\\n  '),
		Go: lines(cluster ? 'rdb := redis.NewClusterClient(&redis.ClusterOptions{' : 'rdb := redis.NewClient(&redis.Options{',
			cluster ? `	Addrs: []string{"${address}"},` : `	Addr: "${address}",`,
			user && '	Username: "NAME",',
			password && '	Password: os.Getenv("REDIS_PASSWORD"),',
			tls && `	TLSConfig: &tls.Config{RootCAs: pool${mutual ? ', Certificates: certs' : ''}}, // ${trust}`,
			'})'),
		Python: lines(cluster ? 'r = redis.RedisCluster(' : 'r = redis.Redis(',
			`    host="${host}",`,
			`    port=${port},`,
			user && '    username="NAME",',
			password && '    password=os.environ["REDIS_PASSWORD"],',
			tls && '    ssl=True, ssl_ca_certs="ca.pem",',
			mutual && '    ssl_certfile="client.pem", ssl_keyfile="client.key",',
			')'),
		Node: lines(cluster ? `const client = createCluster({rootNodes: [{url: "${tls ? 'rediss' : 'redis'}://${address}"}], defaults: {` : 'const client = createClient({',
			!cluster && `  url: "${tls ? 'rediss' : 'redis'}://${address}",`,
			user && '  username: "NAME",',
			password && '  password: process.env.REDIS_PASSWORD,',
			tls && `  socket: {tls: true, ca: readFileSync("ca.pem")${mutual ? ',\n    cert: readFileSync("client.pem"), key: readFileSync("client.key")' : ''}},`,
			cluster ? '}})' : '})',
			'await client.connect()'),
		Java: lines(cluster ? 'var jedis = new JedisCluster(' : 'var jedis = new JedisPooled(',
			`  new HostAndPort("${host}", ${port}),`,
			'  DefaultJedisClientConfig.builder()',
			user && '    .user("NAME")',
			password && '    .password(System.getenv("REDIS_PASSWORD"))',
			tls && '    .ssl(true) // ' + trust,
			'    .build());'),
		'C#': lines('var redis = ConnectionMultiplexer.Connect(new ConfigurationOptions {',
			`    EndPoints = { { "${host}", ${port} } },`,
			user && '    User = "NAME",',
			password && '    Password = Environment.GetEnvironmentVariable("REDIS_PASSWORD"),',
			tls && '    Ssl = true, // ' + trust,
			'});'),
	}
}
