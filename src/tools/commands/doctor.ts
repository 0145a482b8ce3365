import type { Command } from 'commander';
import { countOf } from '../../common/index.ts';
import { ExitCode } from '../exit.ts';
import { findingText, isHealthy, type Remark } from '../output/findings.ts';
import { paint, print, printJson, safeText } from '../output/index.ts';
import { type ClusterOptions, clusterCommand } from './cluster-command.ts';
import type { Ends } from './frame.ts';

interface Diagnosis {
  readonly subject: string;
  readonly findings: readonly Remark[];
}

export function addDoctor(program: Command, ends: Ends): void {
  clusterCommand(program, 'doctor', 'Say what is wrong in a cluster or a store, and what helps.', {
    failsIf: 'there is an error or a warning',
    examples: ['gantry doctor', 'gantry doctor -b 10.0.0.1:10911', 'gantry doctor ~/store -c broker.conf'],
  })
    .argument('[directory]', 'read this store, of Gantry or Java, instead of asking brokers')
    .option('-c, --configFile <file>', 'the broker.conf of that store')
    .action(async (directory: string | undefined, options: ClusterOptions & { configFile?: string }) => {
      const all = directory === undefined ? await askBrokers(options) : [await readStore(directory, options)];
      if (options.json) printJson(all.map((one) => ({ healthy: isHealthy(one.findings), ...one })));
      else print([...all.map(diagnosisText), ...totalText(all)].join('\n'));
      if (!all.every(({ findings }) => isHealthy(findings))) ends(ExitCode.FAILED);
    });
}

function problemsIn(findings: readonly Remark[]): number {
  return findings.filter(({ severity }) => severity !== 'note').length;
}

/**
 * Returns a last line with the number of all problems. Without it, the output could end with one broker's "healthy",
 * which a reader would take for the verdict on the cluster.
 */
function totalText(all: readonly Diagnosis[]): string[] {
  const problems = problemsIn(all.flatMap(({ findings }) => findings));
  return all.length > 1 && problems > 0 ? [paint('red', `The cluster has ${countOf(problems, 'problem')}.`)] : [];
}

function diagnosisText({ subject, findings }: Diagnosis): string {
  const problems = problemsIn(findings);
  const verdict = problems === 0 ? paint('green', 'healthy') : paint('red', countOf(problems, 'problem'));
  return [`${paint('bold', safeText(subject))}: ${verdict}`, ...findings.map(findingText)].join('\n');
}

async function readStore(directory: string, options: { configFile?: string }): Promise<Diagnosis> {
  const { diagnoseStore } = await import('../store-diagnosis.ts');
  return { subject: directory, findings: await diagnoseStore(directory, options) };
}

async function askBrokers(options: ClusterOptions): Promise<Diagnosis[]> {
  const { Cluster } = await import('../cluster.ts');
  const { diagnoseCluster } = await import('../../survey/index.ts');
  return Cluster.use(options, async (cluster) => diagnoseCluster(await cluster.survey()));
}
