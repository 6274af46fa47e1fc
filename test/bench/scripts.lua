-- Scripts of "bench -lua". A line "-- NAME" starts each one. Each runs with one key.

-- loop
local x=0 for i=1,20000 do x=x+i%7 end return x

-- tables
local t={} for i=1,1000 do t['k'..i]=i end local s,o=0,{} for k,v in pairs(t) do s=s+v o[#o+1]=k:upper() end table.sort(o) return s+#table.concat(o)

-- cjson
local t={} for i=1,200 do t[i]={id=i,name='n'..i} end local u=cjson.decode(cjson.encode(t)) return redis.call('incrby',KEYS[1],#u)

-- limiter
local h=redis.call('hmget',KEYS[1]..'h','n','t') local n,now=tonumber(h[1]) or 10,(tonumber(h[2]) or 0)+1 n=math.min(10,n+0.5) if n>=1 then n=n-1 end redis.call('hset',KEYS[1]..'h','n',n,'t',now) redis.call('pexpire',KEYS[1]..'h',60000) return {math.floor(n),now}

-- cmsgpack
local t={} for i=1,200 do t[i]={id=i,name='n'..i} end local u=cmsgpack.unpack(cmsgpack.pack(t)) return redis.call('incrby',KEYS[1],#u)

-- calls
local function fib(n) if n<2 then return n end return fib(n-1)+fib(n-2) end return fib(17)

-- patterns
local s,n=string.rep('key=value; count=12345; ',100),0 for k,v in s:gmatch('(%w+)=(%w+)') do n=n+#string.format('%s:%s',k,v) end return n+#s:gsub('%d+','#')

-- commands
local k,n=KEYS[1]..'c',0 for i=1,100 do redis.call('hset',k,'f'..i,i) n=n+redis.call('hget',k,'f'..i) end return n+#redis.call('hgetall',k)
