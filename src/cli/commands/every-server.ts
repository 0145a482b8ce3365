// These helpers serve the commands for data that each server stores separately, such as users. A server that fails does
// not keep the others from being asked. Each failure is named, and the command then ends with exit code 1.

import { type Column, CommandFailure, failureLine, print, printJson, safeText } from '../../server/terminal/index.ts';
import { clientAddress, warn, withHint } from '../client-side.ts';
import { type Cluster, grouped, printRows } from './cluster-command.ts';

export interface Answers<T> {
  readonly answers: ReadonlyArray<{ address: string; value: T }>;
  readonly failed: ReadonlyArray<{ address: string; error: string }>;
}

/** Asks all servers in parallel. */
export async function askAll<T>(
  cluster: Cluster,
  addresses: readonly string[],
  ask: (address: string) => Promise<T>,
): Promise<Answers<T>> {
  const answers = [];
  const failed = [];
  for (const [i, result] of (await Promise.allSettled(addresses.map(ask))).entries()) {
    const address = addresses[i]!;
    if (result.status === 'fulfilled') {
      answers.push({ address, value: result.value });
    } else {
      failed.push({ address, error: failureLine(withHint(clientAddress(cluster.options.namesrvAddr), result.reason)) });
    }
  }
  return { answers, failed };
}

/** @throws CommandFailure with a line that names each server that has failed, if there is one. */
export function expectAll({ answers, failed }: Answers<unknown>): void {
  if (failed.length === 0) return;
  const reasons = grouped(failed, ({ error }) => error).map((same) => {
    const unnamed = same.map(({ address }) => address).filter((address) => !same[0].error.includes(address));
    return unnamed.length === 0 ? same[0].error : `${unnamed.join(', ')}: ${same[0].error}`;
  });
  const all = answers.length + failed.length;
  throw new CommandFailure(`${all > 1 ? `${failed.length} of ${all} servers failed: ` : ''}${reasons.join(' | ')}`);
}

/** Makes a change on all servers, and prints where it is done. */
export async function changeAll(
  cluster: Cluster,
  addresses: readonly string[],
  done: string | ((address: string) => string),
  change: (address: string) => Promise<unknown>,
): Promise<void> {
  const result = await askAll(cluster, addresses, change);
  const changed = result.answers.map(({ address }) => address);
  const textOf = typeof done === 'string' ? () => done : done;
  if (cluster.options.json) printJson({ changed, failed: result.failed });
  else for (const address of changed) print(safeText(`${address}: ${textOf(address)}`));
  expectAll(result);
}

/** Returns the chosen masters and slaves. It warns of those that are away, since they will miss a change. */
export async function brokersToChange(cluster: Cluster): Promise<string[]> {
  const addresses = await cluster.addresses('broker');
  if (cluster.onlyAddress !== undefined) return addresses;
  const { lost, stopped } = await cluster.routes();
  for (const { address, brokerName } of [...lost, ...stopped]) {
    const warning = `${address} (${brokerName}) is not running; repeat this with -b ${address} when it is back, unless it is a Gantry slave, which copies the change`;
    warn(warning);
  }
  return addresses;
}

/** Prints the rows of the servers that have answered, and then fails if one has not. */
export function printAnswers<Row>(
  cluster: Cluster,
  result: Answers<readonly Row[]>,
  ifNone: string,
  columns: readonly Column<Row>[],
): void {
  const rows = result.answers.flatMap(({ value }) => value);
  if (result.answers.length > 0) printRows(cluster, rows, ifNone, columns);
  expectAll(result);
}

/** Prints the rows of all servers. Equal rows are merged, and the column ON names the servers that have the row. */
export function printMerged<Row extends object>(
  cluster: Cluster,
  result: Answers<readonly Row[]>,
  ifNone: string,
  columns: readonly Column<Row>[],
): void {
  const merged = new Map<string, Row & { servers: string[] }>();
  for (const { address, value } of result.answers) {
    for (const row of value) {
      const key = JSON.stringify(row);
      if (!merged.get(key)?.servers.push(address)) merged.set(key, { ...row, servers: [address] });
    }
  }
  const asked = result.answers.length + result.failed.length;
  if (result.answers.length > 0) {
    printRows(cluster, [...merged.values()], ifNone, [
      ...columns,
      { title: 'ON', text: ({ servers }) => (servers.length === asked ? 'all' : servers.join(' ')) },
    ]);
  }
  expectAll(result);
}
