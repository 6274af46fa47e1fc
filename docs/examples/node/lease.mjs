// The connection and helpers that the Node.js examples share.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

const TTL_MS = 10000;
const WAIT_MS = 2000; // Must be shorter than socketTimeout.
const TRANSIENT = /^(UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|READONLY|UNBLOCKED)/;

const db = new Redis({
  name: "mymaster",
  sentinels: (process.env.SENTINELS ?? "127.0.0.1:26379").split(",").map((address) => {
    const [host, port] = address.split(":");
    return { host, port: Number(port) };
  }),
  connectTimeout: 3000,
  socketTimeout: 3000,
  sentinelCommandTimeout: 3000,
});
db.on("error", (error) => console.error("reconnecting:", error.message));

// Sends a command until it gets a definite reply. The command must be safe to repeat.
export async function call(...args) {
  for (;;) {
    try {
      return await db.call(...args);
    } catch (error) {
      if (error.name === "ReplyError" && !TRANSIENT.test(error.message)) throw error;
      console.error("retrying:", error.message);
      await sleep(100);
    }
  }
}

// Waits for a lease and returns its token. Other commands on the connection wait meanwhile.
export async function acquire(key, name) {
  const holder = `${name} ${randomUUID()}`;
  for (;;) {
    let token = await call("LEASE", "ACQUIRE", key, holder, TTL_MS, "WAIT", WAIT_MS);
    if (token === null) {
      // If the command was sent twice, the first attempt may have been granted the lease.
      const [, currentHolder, , currentToken] = (await call("LEASE", "INFO", key)) ?? [];
      if (currentHolder !== holder) continue;
      token = currentToken;
    }
    await call("LEASE", "RENEW", key, token); // Part of the TTL may have passed since the grant.
    return token;
  }
}

// Runs an example again whenever it returns or loses its lease.
export async function repeat(example) {
  if (process.argv.length !== 3) throw new Error("expected the argument NAME");
  for (;;) {
    try {
      await example(process.argv[2]);
    } catch (error) {
      if (!error.message.startsWith("LEASELOST")) throw error;
      console.log("lost the lease");
    }
  }
}
