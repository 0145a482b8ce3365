import type { Command } from 'commander';
import { countOf } from '../../common/index.ts';
import type { Reported } from '../cluster.ts';
import { ExitCode } from '../exit.ts';
import { findingText, isHealthy, type Remark } from '../output/findings.ts';
import { paint, print, printJson, safeText } from '../output/index.ts';
import { type Cluster, type ClusterOptions, clusterCommand } from './cluster-command.ts';
import type { Ends } from './frame.ts';

interface Diagnosis {
  readonly subject: string;
  readonly findings: readonly Remark[];
}

const SET_ADDRESS = 'brokerIP1 or --advertise to an address that clients can reach.';

export function addDoctor(program: Command, ends: Ends): void {
  clusterCommand(program, 'doctor', 'Say why a broker is slow or stuck, and what helps.', {
    failsIf: 'there is an error or a warning',
    examples: ['gantry doctor', 'gantry doctor -b 10.0.0.1:10911', 'gantry doctor ~/store -c broker.conf'],
  })
    .argument('[directory]', 'read this store, of Gantry or Java, instead of asking brokers')
    .option('-c, --configFile <file>', 'the broker.conf of that store')
    .action(async (directory: string | undefined, options: ClusterOptions & { configFile?: string }) => {
      const all = directory === undefined ? await askBrokers(options) : [await readStore(directory, options)];
      if (options.json) printJson(all.map((one) => ({ healthy: isHealthy(one.findings), ...one })));
      else print(all.map(diagnosisText).join('\n'));
      if (!all.every(({ findings }) => isHealthy(findings))) ends(ExitCode.FAILED);
    });
}

function diagnosisText({ subject, findings }: Diagnosis): string {
  const problems = findings.filter(({ severity }) => severity !== 'note').length;
  const verdict = problems === 0 ? paint('green', 'healthy') : paint('red', countOf(problems, 'problem'));
  return [`${paint('bold', safeText(subject))}: ${verdict}`, ...findings.map(findingText)].join('\n');
}

async function readStore(directory: string, options: { configFile?: string }): Promise<Diagnosis> {
  const { diagnoseStore } = await import('../store-diagnosis.ts');
  return { subject: directory, findings: await diagnoseStore(directory, options) };
}

async function askBrokers(options: ClusterOptions): Promise<Diagnosis[]> {
  const { Cluster } = await import('../cluster.ts');
  return Cluster.use(options, async (cluster) =>
    Promise.all((await cluster.reports()).map((one) => examine(cluster, one))),
  );
}

async function examine(cluster: Cluster, { address, report, error }: Reported): Promise<Diagnosis> {
  if (report === undefined) return { subject: address, findings: [noReport(error)] };
  const { broker } = report;
  const findings: Remark[] = [...report.findings];
  // Only a client can find out whether the advertised address leads to this broker.
  const there = broker.address === address ? { report } : await cluster.report(broker.address).catch(() => undefined);
  if (there?.report?.broker.bootMs !== broker.bootMs) {
    const text = `Clients are told to connect to ${broker.address}, but from here the broker cannot be reached there.`;
    findings.unshift({ id: 'wrong-address', severity: 'error', text, advice: `Set ${SET_ADDRESS}` });
  }
  return { subject: `${broker.name} at ${address}`, findings };
}

function noReport(error: string | undefined): Remark {
  if (error === undefined) {
    return {
      id: 'no-report',
      severity: 'warning',
      text: 'This broker cannot be examined from here: it is RocketMQ, or an older Gantry.',
      advice: 'Run "gantry doctor DIRECTORY" on its store.',
    };
  }
  return {
    id: 'no-report',
    severity: 'error',
    text: `The broker gives no report: ${error}.`,
    advice: `If it refuses you, set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY. If it takes no connection, set its ${SET_ADDRESS}`,
  };
}
