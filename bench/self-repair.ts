// What self-repair costs the sends: node dist/bench/self-repair.js [--dir /where] [--seconds 3] [--rounds 5] [--size 1024]
//
// A store in this process takes messages as fast as it can, with and without checksums and the background pass, in turn.
// There is no network, so a send costs less than in a broker, and the share of self-repair is at its largest.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { hostField } from '../src/message/index.ts';
import { MessageStore, PutMessageStatus, PutRequest, PutResult } from '../src/store/index.ts';

const { values } = parseArgs({
  options: {
    dir: { type: 'string', default: tmpdir() },
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '5' },
    size: { type: 'string', default: '1024' },
  },
});

interface Figures {
  rate: number;
  cpuMicros: number;
  checkedBytes: number;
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
  for (const end = performance.now() + ms; performance.now() < end; await turn()) {
    for (let i = 0; i < 64 && !store.pressed; i++) {
      request.queueId = sent & 7;
      properties.write(String(sent), 9, 'latin1');
      store.put(request, result);
      if (result.status === PutMessageStatus.PUT_OK) sent++;
    }
  }
  return sent;
}

async function measure(isOn: boolean): Promise<Figures> {
  const storePathRootDir = mkdtempSync(join(values.dir, 'gantry-self-repair-'));
  const store = await MessageStore.open({ storePathRootDir, gantryCheckPauseMillis: 0 }, isOn ? { repair: {} } : {});
  try {
    // The pass begins after a second, and needs bytes that are durable.
    await send(store, 1000);
    await store.flushLog();
    const [cpu, began, before] = [process.cpuUsage(), performance.now(), store.figures.repair?.checkedBytes ?? 0];
    const sent = await send(store, Number(values.seconds) * 1000);
    const { user, system } = process.cpuUsage(cpu);
    const checkedBytes = (store.figures.repair?.checkedBytes ?? 0) - before;
    return { rate: (1000 * sent) / (performance.now() - began), cpuMicros: (user + system) / sent, checkedBytes };
  } finally {
    await store.close();
    rmSync(storePathRootDir, { recursive: true });
  }
}

const runs: Record<'off' | 'on', Figures[]> = { off: [], on: [] };
for (let round = 0; round < Number(values.rounds); round++) {
  for (const kind of round % 2 === 0 ? (['off', 'on'] as const) : (['on', 'off'] as const)) {
    runs[kind].push(await measure(kind === 'on'));
  }
}
const median = (kind: 'off' | 'on', figure: keyof Figures): number =>
  runs[kind].map((run) => run[figure]).sort((a, b) => a - b)[runs[kind].length >> 1]!;
for (const kind of ['off', 'on'] as const) {
  const [rate, cpu, mib] = [median(kind, 'rate'), median(kind, 'cpuMicros'), median(kind, 'checkedBytes') / 2 ** 20];
  console.log(
    `self-repair ${kind}: ${rate.toFixed(0)} sends/s, ${cpu.toFixed(2)} µs of CPU each, ${mib.toFixed(0)} MiB checked`,
  );
}
console.log(
  `sends with self-repair: ${((100 * median('on', 'rate')) / median('off', 'rate')).toFixed(1)} % of those without`,
);
