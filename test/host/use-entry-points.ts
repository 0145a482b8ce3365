// A program that loads every entry point of the package and uses it, and prints as JSON what that has changed in the
// state that it shares with Gantry. With the argument `require` it loads the CommonJS bundle.

import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:http2';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Gantry from '../../src/entry/index.ts';
import { changesBetween, loadLazyParts, takePicture } from './shared-state.ts';

/** The files below a part of `exports` in package.json. */
function filesOf(target: unknown): string[] {
  return typeof target === 'string' ? [target] : Object.values(target as object).flatMap(filesOf);
}

async function callGrpc(address: string, path: string, hex: string): Promise<void> {
  const session = connect(`https://${address}`, { rejectUnauthorized: false });
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', 'x-mq-client-id': 'host' };
  await once(session.request(headers).end(Buffer.from(hex, 'hex')).resume(), 'trailers');
  session.destroy();
}

async function use(gantry: typeof Gantry, dir: string): Promise<void> {
  const broker = await gantry.startBroker({ dir, topics: ['T'] });
  const producer = new gantry.Producer({ group: 'P', namesrvAddr: broker.namesrvAddress });
  await producer.start();
  await producer.send({ topic: 'T', body: 'x'.repeat(10_000) });
  await producer.close();
  await callGrpc(broker.grpcAddress, '/apache.rocketmq.v2.MessagingService/QueryRoute', '00000000050a03120154');
  await callGrpc(broker.grpcAddress, '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo', '00000000023a00');
  await broker.stop();
}

const isCommonJs = process.argv[2] === 'require';
const load = (file: string): Promise<typeof Gantry> =>
  isCommonJs ? createRequire(import.meta.url)(resolve(file)) : import(pathToFileURL(file).href);
const files = new Set(filesOf(JSON.parse(readFileSync('package.json', 'utf8')).exports));
const changes: Record<string, string[]> = {};

await loadLazyParts();
let before = takePicture();
const note = (step: string): void => {
  const after = takePicture();
  changes[step] = changesBetween(before, after);
  before = after;
};
for (const file of [...files].filter((name) => name.endsWith(isCommonJs ? '.cjs' : '.js'))) {
  await load(file);
  note(file);
}
const dir = mkdtempSync(join(tmpdir(), 'gantry-host-'));
await use(await load(`dist/lib/index.${isCommonJs ? 'cjs' : 'js'}`), dir).finally(() =>
  rmSync(dir, { recursive: true }),
);
note('use');
console.log(JSON.stringify(changes));
