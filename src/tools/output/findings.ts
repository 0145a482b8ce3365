import type { Finding } from '../../broker/index.ts';
import { paint, safeText } from './text.ts';

/** A finding of a broker, or of a command itself. */
export type Remark = Pick<Finding, 'severity' | 'text' | 'advice'> & { readonly id: string };

const STYLES = { error: 'red', warning: 'yellow', note: 'dim' } as const;

export function isHealthy(findings: readonly Remark[]): boolean {
  return findings.every(({ severity }) => severity === 'note');
}

/** Returns two lines, which say what is wrong and what helps. */
export function findingText({ severity, text, advice }: Remark): string {
  const label = paint(STYLES[severity], safeText(severity).padEnd(7));
  return `  ${label}  ${safeText(text)}\n           ${paint('dim', safeText(advice))}`;
}
