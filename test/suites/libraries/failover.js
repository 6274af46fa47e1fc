import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Command } from '@langchain/langgraph';
import { RedisSaver } from '@langchain/langgraph-checkpoint-redis';
import { approvalGraph, collect, connect, thread, url } from './common.js';

// clients.sh sets NODE_PID_<port> for each node that it starts.
const pid = (port) => Number(process.env[`NODE_PID_${port}`]);
const skip = !process.env.FOLLOWER && 'needs three nodes: use -f';

test('a LangGraph checkpoint survives killing the primary', { skip, timeout: 60_000 }, async (t) => {
  const client = await connect(t);
  await client.flushAll();
  const saver = await RedisSaver.fromUrl(url());
  t.after(() => saver.end());
  const config = thread('failover');
  const primary = async () => (await client.role()).master?.port ?? 6379;
  const old = await primary();
  assert.ok(old !== 6379 && pid(old) > 1, `unexpected primary on port ${old}`);

  await approvalGraph(saver).invoke({ log: ['ordered'] }, config);
  process.kill(pid(old), 'SIGKILL');

  // There are no retries: the node holds these commands until the election is over.
  const graph = approvalGraph(saver);
  const history = await collect(graph.getStateHistory(config));
  assert.deepEqual(history.map((state) => state.metadata.step).sort(), [-1, 0, 1]);
  const { log } = await graph.invoke(new Command({ resume: 'yes' }), config);
  assert.deepEqual(log, ['ordered', 'drafted', 'yes']);
  assert.equal((await client.ft.search('checkpoints', '@thread_id:{failover}')).total, 4);
  while ((await primary()) === old) await setTimeout(100, null, { signal: t.signal });
});
