// Issues invoice numbers, with a read and a write under a lock.
import { setTimeout as sleep } from "node:timers/promises";
import { call } from "./connection.mjs";
import { acquire, repeat } from "./lease.mjs";

await repeat(async (name) => {
  const key = "{invoice}:lock";
  const token = await acquire(key, name);
  try {
    const last = Number(await call("GET", "{invoice}:last"));
    await sleep(100); // Your work goes here.
    await call("FENCE", key, token, "SET", "{invoice}:last", last + 1);
    console.log(`invoice ${last + 1}`);
  } finally {
    await call("LEASE", "RELEASE", key, token);
  }
});
