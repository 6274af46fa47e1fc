// The Node.js programs of TestWorkers, with default settings. workers_programs_test.go describes the
// protocol. Usage: node workers.mjs bullmq-worker | bullmq | ioredis | node-redis
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(`${process.cwd()}/`);
const program = process.argv[2];
const endpoint = (address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) });
const sentinels = process.env.SENTINELS.split(" ").filter(Boolean).map(endpoint);
const connection = sentinels.length ? { name: "mymaster", sentinels } : endpoint(process.env.ADDRESS);

const record = (event, what) => appendFileSync(process.env.EVENTS, `${event} ${String(what).replaceAll("\n", " ")}\n`);
const failed = (error) => record("error", error);
// The libraries report each attempt to reconnect as an event. No command fails because of it.
const reconnecting = () => {};

// produce calls enqueue with a pause in milliseconds between the calls, and retries none.
async function produce(pause, enqueue) {
  for (let n = 1; ; n++) {
    await enqueue(n).then(() => record("put", n), failed);
    await sleep(pause);
  }
}

if (program === "bullmq-worker") {
  const { Worker } = require("bullmq");
  new Worker("jobs", async (job) => record("done", job.data.n), { connection }).on("error", failed);
} else if (program === "bullmq") {
  const { Queue } = require("bullmq");
  const queue = new Queue("jobs", { connection }).on("error", reconnecting);
  await produce(200, (n) => queue.add("job", { n }));
} else if (program === "ioredis") {
  const Redis = require("ioredis");
  const db = new Redis(connection).on("error", reconnecting);
  await produce(1000, (n) => db.rpush(program, n));
} else {
  const { createClient, createSentinel } = require("redis");
  const db = sentinels.length ? createSentinel({ name: "mymaster", sentinelRootNodes: sentinels }) : createClient({ socket: connection });
  await db.on("error", reconnecting).connect();
  await produce(1000, (n) => db.rPush(program, String(n)));
}
