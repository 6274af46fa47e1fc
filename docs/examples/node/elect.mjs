// Waits to become the leader, and then schedules jobs until the lease is lost.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { db, retry } from "./connection.mjs";
import { acquire, repeat } from "./lease.mjs";

await repeat(async (name) => {
  const key = "{scheduler}:leader";
  const token = await acquire(key, name);
  console.log(`leading ${token}`);
  for (;;) {
    // INCR is not safe to repeat, so it needs ONCE.
    const id = randomUUID();
    const job = await retry(async () => {
      // Each attempt renews first, because the server may refuse only the write.
      await db.call("LEASE", "RENEW", key, token);
      return db.call("ONCE", id, "FENCE", key, token, "INCR", "{scheduler}:jobs");
    });
    console.log(`job ${job}`);
    await sleep(500);
  }
});
