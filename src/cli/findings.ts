import { createRequire } from 'node:module';
import type { Finding } from '../broker/index.ts';
import { paint, safeText } from '../server/terminal/index.ts';

/** A finding of a broker, or of a command itself. */
export type Remark = Pick<Finding, 'severity' | 'text' | 'advice' | 'isPast'> & {
  readonly id: string;
  readonly runbook?: string;
};

const STYLES = { error: 'red', warning: 'yellow', note: 'dim' } as const;

export function isHealthy(findings: readonly Remark[]): boolean {
  return findings.every(({ severity }) => severity === 'note');
}

/** Returns lines that say what is wrong, what helps, and where the runbook is on this machine. */
export function findingText({ id, severity, text, advice, runbook }: Remark): string {
  const label = paint(STYLES[severity], safeText(severity).padEnd(7));
  const root =
    runbook &&
    createRequire(import.meta.url)
      .resolve('gantry/package.json')
      .replace(/package\.json$/, '');
  const help = runbook === undefined ? [advice] : [advice, `Runbook for ${id}: ${root}${runbook}`];
  return [`  ${label}  ${safeText(text)}`, ...help.map((line) => paint('dim', safeText(line)))].join('\n           ');
}
