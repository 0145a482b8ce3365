// A ledger on `gantry/store`, beside SQLite and a plain reader of the same files, in alternating rounds:
// npm run bench -- ledger -- [--events 100000] [--bytes 200] [--rounds 7] [--cold]
//
// Each account has 100 events. Every reader parses each body. SQLite is Node's own, with WAL and synchronous=FULL, and
// Gantry has its default, SYNC_FLUSH. With --cold, Linux's page cache is emptied before each turn, which needs root.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { parseArgs } from 'node:util';
import { type Appended, Store, type StoreMessage } from '../../src/store/embedded/index.ts';
import { spread } from '../report/report.ts';
import { PlainReader } from './plain-reader.ts';

const { values } = parseArgs({
  options: {
    events: { type: 'string', default: '100000' },
    bytes: { type: 'string', default: '200' },
    rounds: { type: 'string', default: '7' },
    cold: { type: 'boolean', default: false },
  },
});
const [events, bodyBytes, rounds] = [Number(values.events), Number(values.bytes), Number(values.rounds)];
const EVENTS_OF_ACCOUNT = 100;
const CALLS = 100;
const topic = 'ledger';
const accountOf = (n: number): string => `account-${n % (events / EVENTS_OF_ACCOUNT)}`;
const bodyOf = (n: number): string => JSON.stringify({ n, amount: n % 7 }).padEnd(bodyBytes);

/** Runs one turn, and returns how many events or calls it has finished. */
type Turn = () => Promise<number> | number;

async function parsed(messages: AsyncIterable<StoreMessage>, limit = Infinity): Promise<number> {
  let count = 0;
  for await (const { body } of messages) if (JSON.parse(body.toString()).n >= 0 && ++count === limit) break;
  return count;
}

function parsedRows(rows: Iterable<Record<string, unknown>>): number {
  let count = 0;
  for (const { body } of rows) if (JSON.parse(body as string).n >= 0) count++;
  return count;
}

function whole(wanted: number, read: Turn): Turn {
  return async () => {
    assert.equal(await read(), wanted);
    return wanted;
  };
}

/** Calls `call` for events that are spread over the log. */
function spreadCalls(call: (n: number) => unknown): Turn {
  return async () => {
    for (let i = 0; i < CALLS; i++) await call((i * 7919) % events);
    return CALLS;
  };
}

const folder = mkdtempSync(join(tmpdir(), 'gantry-ledger-'));
const directory = join(folder, 'gantry');
const database = new DatabaseSync(join(folder, 'sqlite'));
database.exec(`pragma journal_mode=WAL; pragma synchronous=FULL;
  create table events(seq integer primary key, account text, body text); create index accounts on events(account, seq)`);
const insert = database.prepare('insert into events values(null, ?, ?)');
const places: Appended[] = [];
{
  await using filling = await Store.open(directory);
  for (let first = 0; first < events; first += EVENTS_OF_ACCOUNT) {
    const numbers = Array.from({ length: EVENTS_OF_ACCOUNT }, (_, i) => first + i);
    places.push(...(await filling.append(numbers.map((n) => ({ topic, keys: accountOf(n), body: bodyOf(n) })))));
    database.exec('begin');
    for (const n of numbers) insert.run(accountOf(n), bodyOf(n));
    database.exec('commit');
  }
}
const store = await Store.open(directory);
const plain = new PlainReader(directory, topic, bodyBytes);
const all = database.prepare('select body from events order by seq');
const ofAccount = database.prepare('select body from events where account = ? order by seq');
const lastOfAccount = database.prepare('select max(seq) from events where account = ?');
const accountTurn = (read: (key: string) => Promise<number> | number): Turn =>
  spreadCalls(async (n) => assert.equal(await read(accountOf(n)), EVENTS_OF_ACCOUNT));

const lastIds = new Map<string, string>();
/** Each of the writers moves money out of an account of its own. */
function transfers(writers: number): Turn {
  const write = async (key: string): Promise<void> => {
    for (let n = 0; n < CALLS; n++) {
      const messages = [key, 'bank'].map((keys) => ({ topic: 'transfers', keys, body: bodyOf(n) }));
      const [debit] = await store.commit(messages, {
        ifLast: [{ topic: 'transfers', key, id: lastIds.get(key) ?? null }],
      });
      lastIds.set(key, debit!.id);
    }
  };
  return async () =>
    (await Promise.all(Array.from({ length: writers }, (_, i) => write(`writer-${i}`)))).length * CALLS;
}

/** The transfers of all writers share a transaction, which is the best that a program can do. */
function sqliteTransfers(writers: number): Turn {
  return () => {
    for (let n = 0; n < CALLS; n++) {
      database.exec('begin');
      for (let i = 0; i < writers; i++) {
        lastOfAccount.get(`writer-${i}`);
        for (const key of [`writer-${i}`, 'bank']) insert.run(key, bodyOf(n));
      }
      database.exec('commit');
    }
    return writers * CALLS;
  };
}

const WORKS: Record<string, Record<string, Turn>> = {
  'replay, events/s': {
    Gantry: whole(events, () => parsed(store.read(topic))),
    'plain reader': whole(events, () => parsed(plain.replay(events))),
    SQLite: whole(events, () => parsedRows(all.iterate())),
  },
  'accounts/s': {
    Gantry: accountTurn((key) => parsed(store.readByKey(topic, key))),
    'plain reader': accountTurn((key) => parsed(plain.byKey(key, EVENTS_OF_ACCOUNT))),
    SQLite: accountTurn((key) => parsedRows(ofAccount.all(key))),
  },
  'follow, events/s': { Gantry: whole(events, () => parsed(store.follow(topic), events)) },
  'findById/s': { Gantry: spreadCalls(async (n) => assert.ok(await store.findById(places[n]!.id))) },
  'findByTime/s': {
    Gantry: spreadCalls(async (n) => assert.ok(await store.findByTime(topic, places[n]!.storeTimestamp))),
  },
  'commits/s, 1 writer': { Gantry: transfers(1), SQLite: sqliteTransfers(1) },
  'commits/s, 64 writers': { Gantry: transfers(64), SQLite: sqliteTransfers(64) },
};

const report: Record<string, Record<string, number>> = {};
for (const [work, turns] of Object.entries(WORKS)) {
  const names = Object.keys(turns);
  const rates = new Map(names.map((name) => [name, [] as number[]]));
  // The first round only warms the code up.
  for (let round = 0; round <= rounds; round++) {
    for (const name of round % 2 === 0 ? names : names.toReversed()) {
      if (values.cold) writeFileSync('/proc/sys/vm/drop_caches', '1');
      const began = performance.now();
      const count = await turns[name]!();
      if (round > 0) rates.get(name)!.push((1000 * count) / (performance.now() - began));
    }
  }
  report[work] = Object.fromEntries(names.map((name) => [name, Math.round(spread(rates.get(name)!)!.median)]));
}
console.log(`${events} events of ${bodyBytes} bytes, ${values.cold ? 'cold' : 'warm'} page cache, median of ${rounds}`);
console.table(report);
plain.close();
database.close();
await store.close();
rmSync(folder, { recursive: true });
