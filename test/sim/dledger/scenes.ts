// What the tests of chosen situations share.

import { Group, type Node, type Sent } from './group.ts';

export async function setUp(
  config: Node['config'] = {},
): Promise<{ group: Group; leader: Node; follower: Node; other: Node }> {
  const group = await new Group(1, 3, config).start();
  const leader = await group.inStep();
  const [follower, other] = group.nodes.filter((node) => node !== leader) as [Node, Node];
  return { group, leader, follower, other };
}

export async function send(group: Group, node: Node, count: number): Promise<Sent[]> {
  const sent = Array.from({ length: count }, (_, i) => node.put(`${node.id}-${i}`.padEnd(300, '.'))).flat();
  await group.until('all answers', () => sent.every(({ status }) => status !== undefined));
  return sent;
}
