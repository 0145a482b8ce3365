// What keeps the scenarios of different lanes, and of different runs, from disturbing each other.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { Child } from './child.ts';
import { Env, selected } from './runner.ts';
import { SMOKE, suites } from './scenarios/index.ts';
import { prepareTools } from './toolchain.ts';

/** Six blocks, away from the ranges of the suites and from the ports that the system gives out. */
const RANGE = '20900-20929';

function newDir(t: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-runner-'));
  t.after(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

function client(dir: string, program: string): Child {
  return Child.client('client', process.execPath, ['-e', program], { logFile: join(dir, 'client.log') });
}

test('a leased port goes to nobody else although no server listens on it', async () => {
  const lease = new Ports(RANGE, 0).lease();
  const leased = await lease.take();
  const others = new Ports(RANGE, 0);
  const goRound = async (): Promise<number[]> => {
    const ports: number[] = [];
    while (ports.length < 6) ports.push(await others.take());
    return ports;
  };
  assert.ok(!(await goRound()).includes(leased));
  await lease.release();
  assert.ok((await goRound()).includes(leased));
});

test('neighbouring blocks stay together when lanes take ports at once, also at the end of the range', async () => {
  const ports = new Ports(RANGE, 4);
  const one = ports.lease();
  const two = ports.lease();
  assert.deepEqual(await Promise.all([one.take(3), two.take(), two.take(2)]), [20_902, 20_917, 20_922]);
  await assert.rejects(two.take(), /no free ports/);
  await Promise.all([one.release(), two.release()]);
});

test('the end of a scenario ends its clients, and none of another scenario', async (t) => {
  const dir = newDir(t);
  const common = { sutKind: 'gantry', tools: prepareTools(new Set(), () => {}), ports: new Ports(RANGE) } as const;
  const envs = ['pop', 'pop-kv'].map((name) => new Env({ ...common, dir: join(dir, name) }));
  const children = envs.map((env) => client(env.dir, 'process.stdin.resume()'));
  await envs[0]!.close();
  assert.equal(children[0]!.hasEnded, true);
  assert.deepEqual(await children[1]!.close(), []);
});

test('half a line of a client is a row with an error', async (t) => {
  const rows = await client(newDir(t), `process.stdout.write('{"sent":1}\\n{"sen')`).finish();
  assert.deepEqual(rows, [{ sent: 1 }, { error: 'a line is not JSON: {"sen' }]);
});

test('each name of the smoke run chooses exactly one scenario', () => {
  for (const name of SMOKE) assert.equal(suites.flatMap((suite) => selected(suite, [name])).length, 1, name);
});
