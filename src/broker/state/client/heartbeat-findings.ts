// Reports the findings that heartbeats give rise to. Each is shown for a while, and the next heartbeat renews it.

import { attempt, type Findings } from '../../../common/index.ts';
import type { Request } from '../../../remoting/index.ts';

/** A finding is kept for three heartbeat intervals, unless a proxy that renews it more often asks for less. */
const KEPT_MS = 90_000;
const MAX_FINDINGS = 20;
const MAX_TEXT_LENGTH = 1000;

export function takeHeartbeatFindings(findings: Findings, { channel, header }: Request): void {
  const namespace = header.get('ns');
  const list = header.get('gantryFindings');
  if (namespace) reportNamespace(findings, short(namespace));
  if (list !== undefined) takeProxyFindings(findings, list, channel.remoteAddress);
}

/**
 * Clients with `namespaceV2` leave it to the server to keep namespaces apart. As in RocketMQ, the broker does not keep
 * them apart.
 */
function reportNamespace(findings: Findings, namespace: string): void {
  findings.raise({
    id: 'namespace-ignored',
    subject: `namespaceV2 ${namespace}`,
    severity: 'warning',
    text:
      `Clients set namespaceV2 to "${namespace}", but namespaces provide no isolation: ` +
      'these clients share topics and groups with all other clients.',
    advice: 'Put the namespace into the names of topics and groups instead, as in NAMESPACE%orders.',
    forMs: KEPT_MS,
  });
}

/**
 * `gantry doctor` can't query a proxy that runs as a separate process, so that proxy sends its findings with its
 * heartbeats, as a JSON `list`. Any client could send such a list. To stop a flood, all these findings get the same id:
 * the number of findings per id is limited. Each finding also names its sender. Invalid items are ignored, because the
 * heartbeat itself is still good.
 */
function takeProxyFindings(findings: Findings, list: string, remoteAddress: string): void {
  const host = remoteAddress.slice(0, remoteAddress.lastIndexOf(':'));
  for (const item of itemsOf(list).slice(0, MAX_FINDINGS)) {
    const { id, subject = '', severity, text, advice, keptMs } = (item ?? {}) as Record<string, unknown>;
    if (![id, subject, text, advice].every((part) => typeof part === 'string')) continue;
    findings.raise({
      id: 'proxy-reports',
      subject: short(`${host} ${id} ${subject}`),
      severity: severity === 'note' ? 'note' : 'warning',
      text: `The proxy at ${host} reports: ${short(`${text}`)}`,
      advice: short(`${advice}`),
      forMs: typeof keptMs === 'number' && keptMs > 0 ? Math.min(keptMs, KEPT_MS) : KEPT_MS,
    });
  }
}

function itemsOf(list: string): unknown[] {
  const items: unknown = attempt(() => JSON.parse(list));
  return Array.isArray(items) ? items : [];
}

function short(text: string): string {
  return text.slice(0, MAX_TEXT_LENGTH).replace(/\p{Cc}/gu, ' ');
}
