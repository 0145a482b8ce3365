// What self-repair costs the sends: npm run bench -- self-repair -- [--dir /where] [--ms 25] [--rounds 240] [--size 1024]
//
// Two stores in this process take messages as fast as they can, in short slices. One has no self-repair. The other
// has checksums, and in every second slice of its own the background pass as well.
// There is no network, so a send costs less than in a broker, and the share of self-repair is at its largest.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { hostField } from '../../src/message/index.ts';
import { type LoadDependencies, MessageStore, PutMessageStatus, PutRequest, PutResult } from '../../src/store/index.ts';

const { values } = parseArgs({
  options: {
    dir: { type: 'string', default: tmpdir() },
    ms: { type: 'string', default: '25' },
    rounds: { type: 'string', default: '240' },
    size: { type: 'string', default: '1024' },
  },
});

interface Side {
  name: string;
  store: MessageStore;
  passRate: number;
  rates: number[];
}

async function send(store: MessageStore, ms: number): Promise<number> {
  const request = new PutRequest();
  request.topic = 'Checked';
  request.topicBytes = Buffer.from(request.topic);
  request.bornHost = hostField('127.0.0.1', 1);
  request.storeHost = request.bornHost;
  request.body = Buffer.alloc(Number(values.size), 'x');
  request.bodyEnd = request.body.length;
  const properties = Buffer.from(`UNIQ_KEY\x01${'0'.repeat(32)}\x02`);
  request.properties = properties;
  request.propertiesEnd = properties.length;
  const result = new PutResult();
  let sent = 0;
  for (const end = performance.now() + ms; performance.now() < end; await (store.pressed ? delay(1) : turn())) {
    for (let i = 0; i < 64 && !store.pressed; i++) {
      request.queueId = sent & 7;
      properties.write(String(sent), 9, 'latin1');
      store.put(request, result);
      if (result.status === PutMessageStatus.PUT_OK) sent++;
    }
  }
  return sent;
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number) / numbers.length;
}

/**
 * Returns the share of sends that `after` loses, with two standard errors. It is a mean, since a median would hide the
 * pass, which runs in few of the slices.
 */
function cost(before: Side, after: Side): string {
  const rate = mean(before.rates);
  const losses = before.rates.map((own, i) => (100 * (own - after.rates[i]!)) / rate);
  const loss = mean(losses);
  const error = Math.sqrt(mean(losses.map((one) => (one - loss) ** 2)) / losses.length);
  return `${loss.toFixed(1)} % (± ${(2 * error).toFixed(1)})`;
}

const base = mkdtempSync(join(values.dir, 'gantry-self-repair-'));
const open = (name: string, deps: LoadDependencies): Promise<MessageStore> =>
  MessageStore.open(
    { storePathRootDir: join(base, name), flushDiskType: 'ASYNC_FLUSH', gantryCheckPauseMillis: 0 },
    deps,
  );
const plain = await open('off', {});
const checked = await open('on', { repair: {} });
const off: Side = { name: 'without self-repair', store: plain, passRate: 0, rates: [] };
const checksums: Side = { name: 'with checksums', store: checked, passRate: 0, rates: [] };
const both: Side = {
  ...checksums,
  name: 'with the pass too',
  passRate: plain.config.gantryCheckBytesPerSecond,
  rates: [],
};
const sides = [off, checksums, both];
try {
  for (const store of [plain, checked]) await send(store, 500);
  const readBefore = checked.statistics.repair!.checkedBytes;
  for (let round = 0; round < Number(values.rounds); round++) {
    // The order goes through all six permutations, so that no side always follows the same one.
    const order = sides.map((_, i) => sides[(round + i) % sides.length]!);
    for (const { store, passRate, rates } of round % 2 === 0 ? order : order.reverse()) {
      // Each slice begins with nothing unsynced, so that it pays for no earlier one.
      checked.config.gantryCheckBytesPerSecond = 0;
      await Promise.all([plain.flushLog(), checked.flushLog()]);
      checked.config.gantryCheckBytesPerSecond = passRate;
      const began = performance.now();
      rates.push((1000 * (await send(store, Number(values.ms)))) / (performance.now() - began));
    }
  }
  for (const { name, rates } of sides) console.log(`${name}: ${mean(rates).toFixed(0)} sends/s`);
  console.log(`the checksums cost ${cost(off, checksums)}`);
  console.log(`the pass costs ${cost(checksums, both)}`);
  console.log(`both together cost ${cost(off, both)}`);
  console.log(`the pass read ${((checked.statistics.repair!.checkedBytes - readBefore) / 2 ** 20).toFixed(0)} MiB`);
} finally {
  await Promise.all([plain.close(), checked.close()]);
  rmSync(base, { recursive: true });
}
