// Sends the same seeded sequences of low-level requests to a Java broker and to ours, and compares the answers.
// GANTRY_DIFFERENTIAL_SEED chooses the first seed.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { SeededRandom } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import { endsInRemovedQueue, INTENDED, type Outcome } from '../differential/intended.ts';
import { Requests, type Step } from '../differential/requests.ts';
import { type Answer, RawConnection } from '../probe.ts';
import type { Env, Suite } from '../runner.ts';
import { ROOT } from '../toolchain.ts';

const SEEDS = 40;
const STEPS = 160;
/** No producer is there to answer the check of a transaction. */
const NO_CHECKS = { transactionTimeOut: 3_600_000, transactionCheckInterval: 3_600_000 };

/** A broker with its answers in the present sequence. */
interface Side {
  readonly connection: RawConnection;
  readonly isJava: boolean;
  readonly answers: Map<Step, Answer>;
}

function texts(fields: object): Record<string, string> {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)]));
}

async function outcomeOf({ answers, connection, isJava }: Side, steps: readonly Step[]): Promise<Outcome> {
  const step = steps.at(-1)!;
  const { follows, isRepeat, stores = 0, storesIn } = step;
  const fields = texts({ ...step.fields, ...follows?.fields(answers.get(follows.step)!) });
  const queueEnd = async (): Promise<number> =>
    storesIn ? Number((await connection.request(RequestCode.GET_MAX_OFFSET, texts(storesIn))).fields['offset']) : 0;
  const before = await queueEnd();
  const answer = await connection.request(RequestCode[step.name], fields, step.body);
  answers.set(step, answer);
  // Java builds its queues after it has answered.
  if (answer.code === 0 && stores > 0 && (isJava || !(isRepeat || endsInRemovedQueue(steps)))) {
    await until(async () => (await queueEnd()) >= before + stores, {
      what: `the dispatch of ${step.name}`,
      everyMs: 2,
    });
  }
  return { code: answer.code, facts: step.facts?.(answer), end: await queueEnd(), remark: answer.remark };
}

/** Returns the first difference that is not intended, and how many answers were compared. */
async function compare(
  seed: number,
  brokers: readonly RawConnection[],
  successes: Map<string, number>,
): Promise<{ steps: number; wrong?: string }> {
  const requests = new Requests(new SeededRandom(seed), `S${seed}`);
  const sequence: Step[] = [];
  const sides = brokers.map((connection, at): Side => ({ connection, isJava: at === 0, answers: new Map() }));
  for (let steps = 1; steps <= STEPS; steps++) {
    const step = steps === 1 ? requests.first() : requests.next();
    sequence.push(step);
    const gantry = await outcomeOf(sides[1]!, sequence);
    // Gantry keeps read queues in which messages wait. Java would remove them, so it is not asked.
    if (step.name === 'UPDATE_AND_CREATE_TOPIC' && gantry.remark?.includes('because messages wait')) {
      sequence.pop();
      continue;
    }
    const java = await outcomeOf(sides[0]!, sequence);
    successes.set(step.name, (successes.get(step.name) ?? 0) + Number(java.code === 0));
    if (java.code === 0 && gantry.code === 0) requests.succeeded(step, sides[0]!.answers.get(step)!);
    if (isDeepStrictEqual([java.code, java.facts, java.end], [gantry.code, gantry.facts, gantry.end])) continue;
    const intended = INTENDED.find(({ applies }) => applies(sequence, gantry, java));
    if (intended?.diverges) return { steps };
    if (intended !== undefined) continue;
    const [fields, theirs, ours] = [step.fields, java, gantry].map((part) => JSON.stringify(part));
    const wrong = `seed ${seed}, step ${steps}: ${step.name} ${fields}\n  Java   ${theirs}\n  Gantry ${ours}`;
    return { steps, wrong };
  }
  return { steps: STEPS };
}

async function sameAnswers(env: Env): Promise<void> {
  const page = readFileSync(join(ROOT, 'docs/reference/compatibility.md'), 'utf8');
  for (const { row } of INTENDED) assert.ok(page.includes(`- ${row}`), `compatibility.md has no row "${row}"`);
  const started = await Promise.all(
    (['java', env.sutKind] as const).map((kind) => env.startBroker(kind, { conf: NO_CHECKS })),
  );
  const brokers = started.map(({ brokerAddr }) => new RawConnection(brokerAddr));
  const first = Number(process.env['GANTRY_DIFFERENTIAL_SEED'] ?? 0);
  const differences: string[] = [];
  const successes = new Map<string, number>();
  let compared = 0;
  try {
    for (let seed = first; seed < first + SEEDS; seed++) {
      const { steps, wrong } = await compare(seed, brokers, successes);
      compared += steps;
      if (wrong !== undefined) differences.push(wrong);
    }
  } finally {
    for (const broker of brokers) broker.close();
  }
  assert.ok(differences.length === 0, differences.join('\n'));
  for (const [name, count] of successes) assert.ok(count > 0, `${name} never succeeded, so it compares nothing`);
  assert.ok(compared > (SEEDS * STEPS) / 2, `intended differences ended most sequences, after ${compared} requests`);
}

export const differential: Suite = {
  name: 'differential',
  needs: ['java'],
  shared: 'none',
  scenarios: [{ name: 'random-requests-get-the-same-answers', run: sameAnswers }],
};
