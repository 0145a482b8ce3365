import { Argument, type Command } from 'commander';
import type { Maintenance } from '../../client/index.ts';
import { type Cluster, clusterCommand, loadOperations, onCluster } from './cluster-command.ts';
import { changeAll } from './every-server.ts';
import { command } from './frame.ts';

/** A task is one request, which goes to masters and slaves unless it is only for masters. */
interface Task {
  readonly description: string;
  readonly done: string;
  readonly onlyMasters?: boolean;
}

const TASKS: Readonly<Partial<Record<Maintenance, Task>>> = {
  'expire-log': {
    description:
      'Remove the files of the log that have expired now, and not only at deleteWhen. Unread messages go only if fileReservedTime is set.',
    done: 'the removal has begun',
  },
  'expire-queues': {
    description: 'Remove the queues whose messages have all expired.',
    done: 'expired queues are removed',
  },
  'check-queues': {
    description: 'Compare all queues in files with those in RocksDB, on brokers that write both.',
    done: "the check is requested; its result comes in the broker's log",
  },
  'export-tables': {
    description: 'Save the latest changes of topics, groups and offsets in their JSON files now.',
    done: 'the tables are written',
  },
  'export-pops': {
    description: 'Turn the pops that RocketMQ or an earlier Gantry keeps in RocksDB into check points in the log.',
    done: 'the pops are exported',
    onlyMasters: true,
  },
};

export function addMaintain(program: Command): void {
  const maintain = command(program, 'maintain', 'Make running brokers clean up, check or export their files.');
  for (const [name, task] of Object.entries(TASKS)) {
    clusterCommand(maintain, name, task.description, { examples: [`gantry maintain ${name} -b broker-a`] }).action(
      onCluster((cluster) => run(cluster, name as Maintenance, task)),
    );
  }
  clusterCommand(maintain, 'timer-engine', 'Choose where RocketMQ or an earlier Gantry keeps new timed messages.', {
    examples: ['gantry maintain timer-engine file'],
  })
    .addArgument(
      new Argument('<engine>', 'the engine; a broker of this release has only file').choices(['file', 'rocksdb']),
    )
    .action(
      onCluster((cluster, engine: 'file' | 'rocksdb') =>
        run(cluster, `${engine}-timer`, {
          done: `new timed messages go to the ${engine} engine`,
          onlyMasters: true,
        }),
      ),
    );
}

async function run(
  cluster: Cluster,
  name: Maintenance,
  { done, onlyMasters }: Omit<Task, 'description'>,
): Promise<void> {
  const { runMaintenance } = await loadOperations();
  const addresses = await cluster.addresses(onlyMasters ? 'master' : 'broker');
  await changeAll(cluster, addresses, done, (address) => runMaintenance(cluster, address, name));
}
