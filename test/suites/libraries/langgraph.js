import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command, emptyCheckpoint } from '@langchain/langgraph';
import { RedisSaver } from '@langchain/langgraph-checkpoint-redis';
import { ShallowRedisSaver } from '@langchain/langgraph-checkpoint-redis/shallow';
import { RedisStore } from '@langchain/langgraph-checkpoint-redis/store';
import { approvalGraph, collect, connect, dims, embeddings, thread, url } from './common.js';

test('LangGraph resumes a thread', async (t) => {
  const client = await connect(t);
  await client.flushAll();
  const saver = await RedisSaver.fromUrl(url());
  t.after(() => saver.end());
  const graph = approvalGraph(saver);
  const [first, second] = [thread('order-1'), thread('order-2')];
  await graph.invoke({ log: ['first'] }, first);
  await graph.invoke({ log: ['second'] }, second);
  assert.deepEqual((await graph.getState(first)).next, ['approve']);
  const { log } = await graph.invoke(new Command({ resume: 'yes' }), first);
  assert.deepEqual(log, ['first', 'drafted', 'yes']);

  const steps = async (filter) =>
    (await collect(saver.list(first, { filter }))).map((c) => c.metadata.step).sort();
  assert.deepEqual(await steps({}), [-1, 0, 1, 2]);
  assert.deepEqual(await steps({ source: 'loop', step: 2 }), [2]);
  // The library falls back to KEYS if it has no index, so query the index directly too.
  const indexed = await client.ft.search('checkpoints', '@thread_id:{order\\-1}');
  assert.equal(indexed.total, 4);

  await saver.deleteThread('order-1');
  assert.deepEqual(await steps({}), []);
  assert.deepEqual((await graph.getState(second)).values.log, ['second', 'drafted']);
});

// This calls the saver directly. A graph calls put and putWrites concurrently, and this saver's
// putWrites reads and rewrites the checkpoint without a transaction, which can undo the put.
test('LangGraph keeps only the last shallow checkpoint', async (t) => {
  await (await connect(t)).flushAll();
  const saver = await ShallowRedisSaver.fromUrl(url());
  t.after(() => saver.end());
  for (const step of [1, 2]) {
    const config = await saver.put(thread('chat'), emptyCheckpoint(), { source: 'loop', step }, {});
    await saver.putWrites(config, [['log', { step }]], 'task');
  }
  const { pendingWrites } = await saver.getTuple(thread('chat'));
  assert.deepEqual(pendingWrites, [['task', 'log', { step: 2 }]]);
  const all = await collect(saver.list(null, { filter: { source: 'loop' } }));
  assert.deepEqual(all.map((c) => c.metadata.step), [2]);
});

test('LangGraph store', async (t) => {
  const store = await RedisStore.fromConnString(url(), {
    index: { dims, embed: embeddings, fields: ['text'] },
  });
  t.after(() => store.close());
  const ann = ['users', 'ann'];
  await store.put(ann, 'likes-1', { text: 'black coffee' });
  await store.put(ann, 'likes-1', { text: 'green tea' });
  await store.put(ann, 'likes-2', { text: 'red bike' });
  await store.put(['teams', 'sales'], 'likes-3', { text: 'tea' });
  assert.deepEqual((await store.get(ann, 'likes-1')).value, { text: 'green tea' });
  assert.deepEqual(await store.listNamespaces(), [['teams', 'sales'], ann]);

  const keys = async (options) => (await store.search(ann, options)).map((item) => item.key);
  assert.deepEqual(await keys({ query: 'tea' }), ['likes-1', 'likes-2']);
  assert.deepEqual(await keys({ query: 'bike', limit: 1 }), ['likes-2']);
  await store.delete(ann, 'likes-1');
  assert.deepEqual(await keys(), ['likes-2']);
});
