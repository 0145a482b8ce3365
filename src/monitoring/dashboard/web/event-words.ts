// Puts an event into Chinese, as src/common/event-text.ts puts it into English.

import type { EventRow } from '../api.ts';
import { CHINESE_CAUSES, CHINESE_FINDINGS, CHINESE_LOSSES, CHINESE_TABLES } from './chinese-events.ts';

const MAX_NAMED = 4;
const PATTERNS = Object.entries(CHINESE_CAUSES).map(([english, chinese]) => {
  const pattern = english.replaceAll('.', '\\.').replace(/\{\d\}/g, '(.*?)');
  return { pattern: new RegExp(`^${pattern}$`, 's'), chinese };
});

/** `isWhole` is false if the English text says more, as that of a finding or of a newer broker does. */
export function chineseEvent(event: EventRow): { text: string; isWhole: boolean } {
  const { count, finding, group, kind, msgIds = [], ranges = [], topic } = event;
  if (finding !== undefined) return { text: `${CHINESE_FINDINGS[finding] ?? finding}。`, isWhole: false };
  const cause = chineseCause(event.cause);
  const whose = `${group === undefined ? '' : `消费组 ${group} 在`}${topic === undefined ? '' : `主题 ${topic} 上`}`;
  const places = ranges.map(
    ({ queueId, from, to }) => `队列 ${queueId} 位点 ${from}${to - from > 1 ? ` 至 ${to - 1}` : ''}`,
  );
  const named = places.length > 0 ? places : msgIds.filter((id) => id !== '');
  const parts = [
    kind in CHINESE_LOSSES && `${whose}有${count === undefined ? '' : ` ${count} 条`}消息${CHINESE_LOSSES[kind]}。`,
    kind === 'change' && cause !== undefined ? withChineseTables(cause) : cause,
    kind === 'silenced' && count !== undefined && `已丢失 ${count} 条消息。`,
    named.length > 0 && `涉及：${named.slice(0, MAX_NAMED).join('、')}${named.length > MAX_NAMED ? ' 等' : ''}。`,
  ];
  return { text: parts.filter(Boolean).join(''), isWhole: cause !== undefined };
}

function chineseCause(english: string): string | undefined {
  for (const { chinese, pattern } of PATTERNS) {
    const values = pattern.exec(english)?.slice(1);
    if (values !== undefined) return chinese.replace(/\{(\d)\}/g, (_, at) => values[at]!);
  }
  return undefined;
}

function withChineseTables(text: string): string {
  return text
    .replace(/(?<=修改了|; )([A-Za-z ]+): /g, (all, title) =>
      title in CHINESE_TABLES ? `${CHINESE_TABLES[title]}：` : all,
    )
    .replaceAll('; ', '；')
    .replaceAll(' (removed)', '（已删除）')
    .replace(/ and (\d+) more/g, ' 及另外 $1 项');
}
