// Says the conversation of test/e2e/conversation.ts to a Java broker, and writes what it answered:
//
//   node dist/test/interop/record-conversation.js test/fixtures/conversation.json

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { converse, DELAY_LEVELS } from '../e2e/conversation.ts';
import { JavaSystem } from './java-system.ts';
import { prepareJava } from './toolchain.ts';

const dir = mkdtempSync(join(tmpdir(), 'gantry-record-'));
const java = new JavaSystem(prepareJava(console.log), new Ports(), dir);
const storeDir = join(dir, 'store');
mkdirSync(storeDir);
const broker = await java.startBroker({ storeDir, conf: { messageDelayLevel: DELAY_LEVELS } });
try {
  const said = await converse(broker.brokerAddr);
  const lines = [...said].map(([name, answer]) => `${JSON.stringify(name)}:${JSON.stringify(answer)}`);
  writeFileSync(process.argv[2]!, `{\n${lines.join(',\n')}\n}\n`);
  console.log(`${said.size} answers`);
} finally {
  await broker.kill();
  rmSync(dir, { recursive: true, force: true });
}
