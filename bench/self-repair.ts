// What self-repair costs the sends: node dist/bench/self-repair.js [--dir /where] [--ms 100] [--rounds 60] [--size 1024]
//
// Two stores in this process take messages as fast as they can, in short turns. One has checksums and the background pass.
// There is no network, so a send costs less than in a broker, and the share of self-repair is at its largest.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { hostField } from '../src/message/index.ts';
import { MessageStore, PutMessageStatus, PutRequest, PutResult } from '../src/store/index.ts';

const { values } = parseArgs({
  options: {
    dir: { type: 'string', default: tmpdir() },
    ms: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '60' },
    size: { type: 'string', default: '1024' },
  },
});

interface Side {
  name: string;
  store: MessageStore;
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

const base = mkdtempSync(join(values.dir, 'gantry-self-repair-'));
const open = async (isOn: boolean): Promise<Side> => {
  const config = { storePathRootDir: join(base, isOn ? 'on' : 'off'), gantryCheckPauseMillis: 0 };
  return { name: isOn ? 'on' : 'off', store: await MessageStore.open(config, isOn ? { repair: {} } : {}), rates: [] };
};
const [off, on] = [await open(false), await open(true)];
try {
  for (const { store } of [off, on]) await send(store, 500);
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const { store, rates } of round % 2 === 0 ? [off, on] : [on, off]) {
      // Each slice begins with nothing unsynced, so that it pays for no earlier one. The pass runs in its own side's.
      await Promise.all([off.store.flushLog(), on.store.flushLog()]);
      on.store.config.gantryCheckBytesPerSecond = store === on.store ? off.store.config.gantryCheckBytesPerSecond : 0;
      const began = performance.now();
      rates.push((1000 * (await send(store, Number(values.ms)))) / (performance.now() - began));
    }
  }
  const median = (numbers: number[]): number => numbers.toSorted((a, b) => a - b)[numbers.length >> 1]!;
  for (const { name, rates } of [off, on]) console.log(`self-repair ${name}: ${median(rates).toFixed(0)} sends/s`);
  const ratio = median(on.rates.map((rate, i) => rate / off.rates[i]!));
  const checked = on.store.figures.repair!.checkedBytes / 2 ** 20;
  console.log(
    `sends with self-repair: ${(100 * ratio).toFixed(1)} % of those without; the pass read ${checked.toFixed(0)} MiB`,
  );
} finally {
  await Promise.all([off.store.close(), on.store.close()]);
  rmSync(base, { recursive: true });
}
