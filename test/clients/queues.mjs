// Queues, locks and rate limiters of Node.js, most of whose scripts make up the names of their keys.
// Usage: node queues.mjs HOST:PORT,HOST:PORT,... STAGE [LuaScripts.php of Laravel Horizon]
//
// All of them work at the same time until the stage (see protocol.go) says stop. The output is a list of what each has seen, as JSON.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

// The libraries are installed in the working directory, not beside this file.
const require = createRequire(join(process.cwd(), "package.json"));
const Redis = require("ioredis");
const [addresses, stage, horizonSource] = process.argv.slice(2);
const stopped = () => existsSync(join(stage, "stop"));

// Each connection goes to the next node.
const nodes = addresses.split(",").map((address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) }));
let connections = 0;
const node = () => ({ ...nodes[connections++ % nodes.length] });

// A tally counts how often each piece of work was done. All have to be done once.
class Tally {
  times = [];
  errors = {};
  constructor(library, version = JSON.parse(readFileSync(join("node_modules", library, "package.json"))).version) {
    Object.assign(this, { library, version });
  }
  begin = () => this.times.push(0) - 1;
  done = (n) => void this.times[n]++;
  open = () => this.times.filter((times) => times === 0).length;
  error = (e) => void (this.errors[e.message] = (this.errors[e.message] ?? 0) + 1);

  // produce has one piece after the other begun, and waits for the last ones.
  async produce(add) {
    while (!stopped()) {
      if (this.open() < 20) await add(this.begin()).catch(this.error);
      await sleep(5);
    }
    for (const end = Date.now() + 30_000; this.open() > 0 && Date.now() < end; ) await sleep(20);
  }

  toJSON() {
    const { library, version, errors, times } = this;
    return { library, version, errors, begun: times.length, lost: this.open(), twice: times.filter((n) => n > 1).length };
  }
}

// Of four jobs one waits for its time, one has a priority, and one fails at first.
async function bullmq(tally) {
  const { Queue, Worker } = require("bullmq");
  const work = async (job) => {
    if (job.data.n % 4 === 3 && job.attemptsMade === 0) throw new Error("once more");
    tally.done(job.data.n);
  };
  for (let i = 0; i < 2; i++) new Worker("mail", work, { connection: node(), concurrency: 2, removeOnComplete: { count: 50 } }).on("error", tally.error);
  const queue = new Queue("mail", { connection: node() }).on("error", tally.error);
  await tally.produce((n) => queue.add("job", { n }, [{}, { delay: 20 }, { priority: 1 + (n % 3) }, { attempts: 2 }][n % 4]));
}

async function rsmq(tally) {
  const RSMQ = require("rsmq");
  const sender = new RSMQ(node());
  await sender.createQueueAsync({ qname: "orders", vt: 600 });
  const receive = async (receiver) => {
    const { id, message } = await receiver.receiveMessageAsync({ qname: "orders" });
    if (!id) return sleep(5);
    if (await receiver.deleteMessageAsync({ qname: "orders", id })) tally.done(Number(message));
  };
  for (const receiver of [new RSMQ(node()), new RSMQ(node())]) {
    (async () => {
      for (;;) await receive(receiver).catch(tally.error);
    })();
  }
  await tally.produce((n) => sender.sendMessageAsync({ qname: "orders", message: String(n) }));
}

async function beeQueue(tally) {
  const Queue = require("bee-queue");
  const open = (isWorker) => new Queue("thumbnails", { redis: node(), isWorker, removeOnSuccess: true, activateDelayedJobs: true, stallInterval: 60_000 }).on("error", tally.error);
  for (let i = 0; i < 2; i++) open(true).process(2, async (job) => tally.done(job.data.n));
  const queue = open(false);
  await tally.produce((n) => queue.createJob({ n }).save());
}

// Who holds the mutex is alone, and of those with the semaphore there are two at the most.
async function semaphore(tally) {
  const { Mutex, Semaphore } = require("redis-semaphore");
  const options = { lockTimeout: 60_000, acquireTimeout: 60_000, retryInterval: 5 };
  const contend = async (limit, holders, lock) => {
    const n = tally.begin();
    await lock.acquire();
    if (++holders.now > limit) tally.done(n); // counts as done twice
    await sleep(2);
    holders.now--;
    await lock.release();
    tally.done(n);
  };
  const one = { now: 0 }, two = { now: 0 };
  const client = async (redis) => {
    while (!stopped()) {
      await contend(1, one, new Mutex(redis, "one", options)).catch(tally.error);
      await contend(2, two, new Semaphore(redis, "two", 2, options)).catch(tally.error);
    }
  };
  await Promise.all([1, 2, 3].map(() => client(new Redis(node()))));
}

// Of six who ask at the same time three are let in.
async function rateLimiter(tally) {
  const { RateLimiterRedis } = require("rate-limiter-flexible");
  const limiters = nodes.map(() => new RateLimiterRedis({ storeClient: new Redis(node()), points: 3, duration: 600 }));
  await tally.produce(async (n) => {
    const answers = await Promise.allSettled([0, 1, 2, 3, 4, 5].map((i) => limiters[i % limiters.length].consume(n)));
    answers.filter((a) => a.reason instanceof Error).forEach((a) => tally.error(a.reason));
    for (let admitted = answers.filter((a) => a.status === "fulfilled").length; admitted >= 3; admitted--) tally.done(n);
  });
}

// Horizon's own scripts, called as its repositories do: purge deletes the pending jobs of one queue, whose keys it makes up.
async function horizon(tally) {
  const source = readFileSync(horizonSource, "utf8");
  const script = (name) => source.match(new RegExp(`function ${name}\\(\\)[^]*?<<<'LUA'\\n([^]*?)\\nLUA;`))[1];
  const redis = new Redis(node());
  await tally.produce(async (n) => {
    const jobs = ["default", "default", "other"].map((queue, i) => ({ id: `${n}-${i}`, queue }));
    for (const { id, queue } of jobs) {
      await redis.pipeline().zadd("horizon:recent_jobs", n, id).zadd("horizon:pending_jobs", n, id).hset(`horizon:${id}`, { status: "pending", queue }).exec();
    }
    await redis.eval(script("updateMetrics"), 2, "horizon:queue:default", "horizon:measured_queues", 5);
    for (const [queue, count] of [["default", 2], ["other", 1]]) {
      const [purged] = [await redis.eval(script("purge"), 2, "horizon:recent_jobs", "horizon:pending_jobs", "horizon:", queue, 0)].flat(); // later versions reply a cursor, too
      if (purged !== count) throw new Error(`${purged} jobs were purged, not ${count}`);
    }
    const left = await redis.exists("horizon:recent_jobs", "horizon:pending_jobs", ...jobs.map(({ id }) => `horizon:${id}`));
    const throughput = Number(await redis.hget("horizon:queue:default", "throughput"));
    if (left !== 0 || throughput !== n + 1) throw new Error(`${left} keys are left, and ${throughput} of ${n + 1} jobs are counted`);
    tally.done(n);
  });
}

const all = [
  [bullmq, new Tally("bullmq")],
  [rsmq, new Tally("rsmq")],
  [beeQueue, new Tally("bee-queue")],
  [semaphore, new Tally("redis-semaphore")],
  [rateLimiter, new Tally("rate-limiter-flexible")],
];
if (horizonSource) all.push([horizon, new Tally("Horizon's scripts", "")]);
const tallies = all.map(([, tally]) => tally);
const working = Promise.all(all.map(([work, tally]) => work(tally).catch(tally.error)));

// The test waits for these, so that all libraries have worked with each number of shards.
let rounds = 0, before = tallies.map(() => 0);
setInterval(() => {
  const now = tallies.map((tally) => tally.times.length - tally.open());
  if (now.some((done, i) => done < before[i] + 20)) return;
  before = now;
  writeFileSync(join(stage, `round-${++rounds}`), "");
}, 20);

await working;
console.log(JSON.stringify(tallies));
process.exit(0);
