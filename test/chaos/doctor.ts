// Asks `gantry doctor`. Its code runs in this process, because a new process for each question would take too much of the CPU.

import { Cluster } from '../../src/cli/cluster.ts';
import { errorText } from '../../src/common/index.ts';
import { diagnoseCluster } from '../../src/monitoring/survey/index.ts';

/** As warnings, these tell of the last minute. They would pass for the sign of a new fault, and delay each step by a minute. */
const OF_THE_PAST = ['sends-refused', 'slow-sync'];

/** What is wrong now; empty if the cluster is healthy. */
export async function askDoctor(namesrvAddr: string): Promise<Array<{ id: string; text: string }>> {
  try {
    const diagnoses = await Cluster.use({ namesrvAddr }, async (cluster) => diagnoseCluster(await cluster.survey()));
    return diagnoses.flatMap(({ subject, findings }) =>
      findings
        .filter(({ id, severity }) => severity === 'error' || (severity === 'warning' && !OF_THE_PAST.includes(id)))
        .map(({ id, text }) => ({ id, text: `${subject}: ${text}` })),
    );
  } catch (error) {
    return [{ id: 'fails', text: errorText(error) }];
  }
}
