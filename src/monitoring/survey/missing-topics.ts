// Names the consumers of topics that don't exist, from what the name servers have been asked.

import type { Finding } from '../../broker/index.ts';
import { withoutMaster } from '../../client/index.ts';
import { firstFindings, shellWord } from '../../common/index.ts';
import type { Survey } from './survey.ts';

const MAX_FINDINGS = 10;

export function missingTopics({ nameServers }: Survey): Finding[] {
  const findings = new Map<string, Finding>();
  for (const { routes } of nameServers) {
    if (routes === undefined) continue;
    const away = withoutMaster(routes);
    const doubt = away.length === 0 ? '' : `, unless it is on ${away.join(' or ')}, which has no master`;
    for (const { topic, groups, client } of routes.missingTopics ?? []) {
      const group = groups.join(', ');
      findings.set(`${topic} ${group}`, {
        id: 'topic-missing',
        severity: 'note',
        figures: { topic, group, client },
        text: `A consumer of ${group} at ${client} asks for the topic ${topic}, which does not exist${doubt}.`,
        advice: `Correct the name in the consumer, or run "gantry topics create ${shellWord(topic)}". Consumers create no topics.`,
      });
    }
  }
  return firstFindings(findings.values(), MAX_FINDINGS);
}
