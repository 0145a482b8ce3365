import type { Command } from 'commander';
import { BUILD, type Build, buildText, countOf, withRunbook } from '../../common/index.ts';
import type { Survey } from '../../monitoring/survey/index.ts';
import { ExitCode, failureLine, paint, print, printJson, safeText } from '../../server/terminal/index.ts';
import type { ReportOptions } from '../bug-report.ts';
import { warn, warnOfMappedPort } from '../client-side.ts';
import { findingText, isHealthy, type Remark } from '../findings.ts';
import { type ClusterOptions, clusterCommand } from './cluster-command.ts';
import type { Ends } from './frame.ts';

interface Diagnosis {
  readonly subject: string;
  /** What the broker runs, or what has read the directory. */
  readonly build?: Build | undefined;
  readonly findings: readonly Remark[];
}

type Examined = { found: Diagnosis[]; survey?: Survey };
type DoctorOptions = ClusterOptions & Partial<ReportOptions> & { ignoreLosses?: boolean };

export function addDoctor(program: Command, ends: Ends): void {
  clusterCommand(program, 'doctor', 'Say what is wrong in a cluster or a store, and what helps.', {
    notes: `A report holds versions, settings, findings and the end of the log, but no passwords, secret keys or messages.
It does name hosts, topics and groups. It is also written if no server answers; add -c and the directory then.`,
    failsIf: 'there is an error or a warning',
    examples: [
      'gantry doctor',
      'gantry doctor -b 10.0.0.1:10911',
      'gantry doctor ~/store -c broker.conf',
      'gantry doctor --report report.json -c broker.conf --log broker.log',
    ],
  })
    .argument('[directory]', 'read this store, of Gantry or Java, instead of asking brokers')
    .option('-c, --configFile <file>', 'the broker.conf of that store, or for the report')
    .option('--ignore-losses', 'ignore past message losses, to check whether a restart or an update is safe now')
    .option('--report <file>', 'also write what a bug report needs to this file, as JSON')
    .option('--log <file>', "with --report: the server's log, or - for stdin (default: systemd's units gantry*)")
    .action(async (directory: string | undefined, options: DoctorOptions) => {
      const { report } = options;
      const { found, survey } = await examine(directory, options).catch((error): Examined => {
        if (report === undefined) throw error;
        const text = `Nothing could be examined: ${failureLine(error)}`;
        const finding = { id: 'no-report', severity: 'error', text, advice: 'Read the log of the server.' } as const;
        return { found: [{ subject: directory ?? 'cluster', findings: [finding] }] };
      });
      const all = found.map((one) => {
        const findings = one.findings.filter(({ isPast }) => !(isPast && options.ignoreLosses)).map(withRunbook);
        return { healthy: isHealthy(findings), ...one, findings };
      });
      if (options.json) printJson(all);
      else print([...all.map(diagnosisText), ...totalText(all)].join('\n'));
      if (!all.every(({ healthy }) => healthy)) ends(ExitCode.FAILED);
      if (report === undefined) return;
      const noLog = (await import('../bug-report.ts')).writeReport({ ...options, report }, all, survey);
      warn(`wrote ${report}${noLog ? `, without a log: ${noLog}` : ''}`);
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

function diagnosisText({ subject, build, findings }: Diagnosis): string {
  const problems = problemsIn(findings);
  const verdict = problems === 0 ? paint('green', 'healthy') : paint('red', countOf(problems, 'problem'));
  const version = build === undefined ? [] : [safeText(`  Gantry ${build.version} (${buildText(build)})`)];
  return [`${paint('bold', safeText(subject))}: ${verdict}`, ...version, ...findings.map(findingText)].join('\n');
}

async function examine(directory: string | undefined, options: DoctorOptions): Promise<Examined> {
  if (directory !== undefined) {
    const { diagnoseStore } = await import('../store/diagnosis.ts');
    return { found: [{ subject: directory, build: BUILD, findings: await diagnoseStore(directory, options) }] };
  }
  const { Cluster } = await import('../cluster.ts');
  const { diagnoseCluster } = await import('../../monitoring/survey/index.ts');
  const survey = await Cluster.use(options, (cluster) => cluster.survey());
  warnOfMappedPort();
  return { found: diagnoseCluster(survey), survey };
}
