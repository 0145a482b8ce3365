import { isRetryOrDeadLetterTopic } from '../../../protocol/index.ts';
import { servingAddress } from '../../../remoting/index.ts';
import { warn } from '../../client-side.ts';
import type { Cluster } from '../../cluster.ts';
import { inHashOrder, printLine } from './java-text.ts';
import { OptionalAnswers } from './optional-answers.ts';
import type { SubCommand } from './sub-command.ts';

export const topicList: SubCommand = {
  description: 'List the topics that the name server knows.',
  options: { clusterModel: { letter: 'c', kind: 'switch', text: 'add the cluster and the groups of each topic' } },
  async run(cluster, line) {
    const topics = inHashOrder(await cluster.view.topics());
    if (topics.length === 0) warn('the name server knows no topic');
    if (line.has('clusterModel')) return printWithGroups(cluster, topics);
    for (const topic of topics) printLine('%s', topic);
  },
};

/** As RocketMQ, this asks only the first broker of each topic. */
async function printWithGroups(cluster: Cluster, topics: readonly string[]): Promise<void> {
  printLine('%-20s  %-48s  %-48s', '#Cluster Name', '#Topic', '#Consumer Group');
  const answers = new OptionalAnswers(cluster);
  for (const topic of topics.filter((name) => !isRetryOrDeadLetterTopic(name))) {
    const broker = (await cluster.view.topicRoute(topic))?.brokerDatas[0];
    const address = servingAddress(broker);
    const found = await answers.from(address, `the groups of ${topic}`, (requests, at) =>
      requests.json<{ groupList?: string[] }>(at, 'QUERY_TOPIC_CONSUME_BY_WHO', { topic }),
    );
    for (const group of found?.groupList?.length ? inHashOrder(found.groupList) : ['']) {
      printLine('%-20s  %-64s  %-64s', (broker?.cluster ?? '').slice(0, 20), topic.slice(0, 64), group.slice(0, 64));
    }
  }
}
