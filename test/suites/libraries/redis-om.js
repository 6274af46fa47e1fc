import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Repository, Schema } from 'redis-om';
import { connect } from './common.js';

const fields = {
  model: { type: 'string' },
  notes: { type: 'text', sortable: true },
  price: { type: 'number', sortable: true },
  sold: { type: 'boolean' },
  built: { type: 'date', sortable: true },
  place: { type: 'point' },
  colors: { type: 'string[]' },
};
const bikes = Array.from({ length: 25 }, (_, i) => ({
  model: `Mk. ${i % 5}-x`,
  notes: i % 3 ? 'folding city bike' : 'bike for racing downhill',
  price: 100.5 + i,
  sold: i % 2 === 0,
  built: new Date(Date.UTC(2000 + i, 0)),
  place: { longitude: i, latitude: 50 },
  colors: i % 4 ? ['red', 'dark blue'] : ['green'],
}));
const prices = (list) => list.map((bike) => bike.price);

for (const dataStructure of ['JSON', 'HASH']) {
  test(`Redis OM on ${dataStructure}`, async (t) => {
    const client = await connect(t);
    const open = (f) => new Repository(new Schema(dataStructure, f, { dataStructure }), client);
    const repository = open(fields);
    await repository.createIndex();
    await Promise.all(bikes.map((bike, i) => repository.save(`${i}`, bike)));
    assert.deepEqual(Object.fromEntries(Object.entries(await repository.fetch('7'))), bikes[7]);

    const where = (field) => repository.search().where(field);
    for (const [search, matches] of [
      [repository.search(), () => true],
      [where('model').eq('Mk. 2-x'), (b) => b.model === 'Mk. 2-x'],
      [where('model').not.eq('Mk. 2-x'), (b) => b.model !== 'Mk. 2-x'],
      [where('notes').match('race'), (b) => b.notes.includes('racing')],
      [where('notes').match('down*'), (b) => b.notes.includes('downhill')],
      [where('notes').match('citi', { fuzzyMatching: true }), (b) => b.notes.includes('city')],
      [where('notes').matchExact('city bike'), (b) => b.notes.includes('city bike')],
      [where('price').gt(110.5).and('sold').true(), (b) => b.price > 110.5 && b.sold],
      [where('price').lt(105).or('sold').false(), (b) => b.price < 105 || !b.sold],
      [where('built').after(bikes[20].built), (b) => b.built > bikes[20].built],
      [where('colors').containOneOf('dark blue', 'pink'), (b) => b.colors.includes('dark blue')],
      [where('place').inRadius((c) => c.origin(5, 50).radius(100).km),
        (b) => Math.abs(b.place.longitude - 5) <= 1],
    ]) {
      const want = prices(bikes.filter(matches));
      assert.equal(await search.count(), want.length, search.query);
      assert.deepEqual(prices(await search.all()).sort(), want, search.query);
      assert.deepEqual(prices(await search.sortDesc('price').all()), want.reverse(), search.query);
    }

    await repository.remove('0');
    assert.equal(await repository.search().minId('built'), '1');

    // A changed schema makes the library drop the index and build it from the existing keys.
    const changed = open({ ...fields, owner: { type: 'string' } });
    await changed.createIndex();
    assert.equal(await changed.search().count(), bikes.length - 1);
    await changed.dropIndex();
    await assert.rejects(changed.search().count(), /no such index/);
  });
}
