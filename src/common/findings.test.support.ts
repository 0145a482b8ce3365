import type { CollectingLogger } from './logger.ts';

/** Returns the lines that were logged for a finding, as one text. It is empty if the finding was never raised. */
export function loggedFinding({ lines }: CollectingLogger, id: string): string {
  const own = lines.filter(({ fields }) => fields !== undefined && 'finding' in fields && fields.finding === id);
  return own.map(({ text }) => text).join('\n');
}
