// Resends everything after a kill -9 of a real broker with send de-duplication. Each message must then exist once, and
// those already acknowledged must be answered with their original position.
//
//   node dist/test/crash/twice.js [--messages 20000] [--rounds 3] [--port 25140] [--flush SYNC_FLUSH] [--kill no]

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { Subprocess } from '../../src/common/subprocess.test.support.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { jsonRequest, sendFields, WirePeer } from '../e2e/wire-peer.ts';

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '20000' },
    rounds: { type: 'string', default: '3' },
    port: { type: 'string', default: '25140' },
    flush: { type: 'string', default: 'ASYNC_FLUSH' },
    kill: { type: 'string', default: 'yes' },
  },
});
const messages = Number(values.messages);
const port = Number(values.port);
const gantry = join(dirname(dirname(import.meta.dirname)), 'src', 'bin', 'gantry.js');
const dir = mkdtempSync(join(tmpdir(), 'gantry-twice-'));
const conf = join(dir, 'broker.conf');
writeFileSync(conf, `gantrySendDeduplicationEnable=true\nflushDiskType=${values.flush}\n`);
const WINDOW = 256;

interface Broker {
  peer: WirePeer;
  server: Subprocess;
  /** Ms until it answered. */
  startMs: number;
}

async function start(): Promise<Broker> {
  const began = performance.now();
  const args = [gantry, 'start', '-c', conf, '--store', join(dir, 'store'), '--host', '127.0.0.1'];
  const server = new Subprocess(process.execPath, [...args, '--port', `${port}`, '--namesrv-port', `${port + 1}`]);
  let peer: WirePeer | undefined;
  while (peer === undefined) {
    if (server.hasEnded) throw new Error(`the broker ended with ${await server.ended}:\n${server.stderr}`);
    peer = await WirePeer.open(`127.0.0.1:${port}`).catch(() => undefined);
    if (peer === undefined) await new Promise((resolve) => setTimeout(resolve, 20));
  }
  const startMs = performance.now() - began;
  return { peer, server, startMs };
}

/** Sends all messages of a round, some at a time; answers the places by message. `until` stops it after so many answers. */
async function sendAll(broker: Broker, round: number, until: number): Promise<Map<number, string>> {
  const places = new Map<number, string>();
  let sent = 0;
  const send = (): void => {
    const n = sent++;
    const properties = `UNIQ_KEY\u0001${`R${round}-${n}`.padStart(32, '0')}\u0002`;
    const ext = sendFields('Twice', { e: String(n % 4), i: properties });
    broker.peer.write(jsonRequest(RequestCode.SEND_MESSAGE_V2, n, ext, Buffer.from(`message ${n}`)));
  };
  await new Promise<void>((resolve) => {
    broker.peer.onFrame = ({ code, remark, opaque, ext }) => {
      if (code !== 0) throw new Error(`message ${opaque} was answered ${code} ${remark}`);
      places.set(opaque, `${ext['msgId']} ${ext['queueId']} ${ext['queueOffset']}`);
      if (places.size >= until) resolve();
      else if (sent < messages) send();
    };
    while (sent < Math.min(messages, WINDOW)) send();
  });
  broker.peer.onFrame = (frame) => broker.peer.frames.push(frame);
  return places;
}

async function stored(broker: Broker): Promise<number> {
  let sum = 0;
  for (let queueId = 0; queueId < 4; queueId++) {
    const ext = { topic: 'Twice', queueId: String(queueId), committed: 'false' };
    sum += Number((await broker.peer.call(RequestCode.GET_MAX_OFFSET, 1_000_000 + queueId, ext)).ext['offset']);
    broker.peer.frames.length = 0;
  }
  return sum;
}

let failed = 0;
try {
  for (let round = 0; round < Number(values.rounds); round++) {
    let broker = await start();
    const isKilled = values.kill === 'yes';
    const first = await sendAll(broker, round, isKilled ? Math.floor(messages * (0.3 + 0.2 * (round % 4))) : messages);
    await broker.server.stop(isKilled ? 'SIGKILL' : 'SIGTERM');
    broker = await start();
    const again = await sendAll(broker, round, messages);
    const moved = [...first].filter(([n, place]) => again.get(n) !== place).length;
    const count = await stored(broker);
    const rss = Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${broker.server.pid}/status`, 'utf8'))?.[1]) / 1024;
    console.log(
      `round ${round}: ${first.size} acknowledged before, ${moved} answered otherwise; ${count} stored of ${(round + 1) * messages}; ` +
        `start ${broker.startMs.toFixed(0)} ms, ${rss.toFixed(0)} MiB resident; ` +
        `${/send de-duplication: [^"\n]*/.exec(broker.server.stderr)?.[0]}`,
    );
    if (moved > 0 || count !== (round + 1) * messages) failed++;
    await broker.server.stop('SIGTERM');
  }
} finally {
  rmSync(dir, { recursive: true, force: true });
}
process.exit(failed === 0 ? 0 : 1);
