// Publishes a record that exists only while this instance renews its lease.
import { setTimeout as sleep } from "node:timers/promises";
import { call } from "./connection.mjs";
import { acquire, repeat } from "./lease.mjs";

await repeat(async (address) => {
  const key = `lease:web:{${address}}`;
  const token = await acquire(key, address);
  await call("FENCE", key, token, "ATTACH", "SET", `service:web:{${address}}`, `http://${address}`);
  console.log(`registered ${token}`);
  for (;;) {
    await sleep(1000);
    await call("LEASE", "RENEW", key, token);
    console.log(`renewed ${token}`);
  }
});
