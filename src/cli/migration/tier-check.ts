// Tells `gantry migrate --check` what becomes of a Java broker's tiered store, and what that means for a later return
// to the Java broker.

import { defaultBrokerConfig } from '../../broker/index.ts';
import { lackingFiles, readsTier, readTierList } from '../../bucket/index.ts';
import type { Settings } from '../../common/config/index.ts';
import { bytesText, countOf, GantryError } from '../../common/index.ts';
import type { StoreDirectory } from '../../offline/index.ts';
import { consumedHours } from '../../protocol/index.ts';
import type { Remark } from '../findings.ts';

const ID = 'java-tier';

export function checkTier(
  { fs, root }: Pick<StoreDirectory, 'fs' | 'root'>,
  settings: Settings | undefined,
): { carriesOver: string[]; findings: Remark[] } {
  const only = (severity: Remark['severity'], text: string, advice: string) => ({
    carriesOver: [],
    findings: [{ id: ID, severity, text, advice }],
  });
  const config = settings?.fill(defaultBrokerConfig()) ?? defaultBrokerConfig();
  if (!readsTier(config)) {
    if (fs.stat(`${root}/config/tieredStoreMetadata.json`) === undefined) return { carriesOver: [], findings: [] };
    return only(
      'warning',
      'This store has had a tier. With these settings, Gantry does not read the messages that lie only there.',
      "Name the Java broker's own configuration with -c.",
    );
  }
  let list: ReturnType<typeof readTierList>;
  try {
    list = readTierList(fs, root, config);
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    return only('error', error.message, 'It is the only list of the files in the tier.');
  }
  const segments = [...list.queues.flatMap(({ log, units }) => [...log, ...units]), ...list.index];
  const lacking = lackingFiles(fs, segments);
  if (lacking !== undefined) {
    return only(
      'error',
      `The tier ${lacking}.`,
      'Check tieredStoreFilePath and brokerClusterName, and mount its disk.',
    );
  }
  const bytes = bytesText(segments.reduce((sum, { size }) => sum + size, 0));
  const times = {
    fileReservedTime: Number(settings?.value('fileReservedTime')),
    gantryKeepConsumedHours: Number(settings?.value('gantryKeepConsumedHours')),
  };
  const hours = settings && consumedHours({ config: times, isGiven: (key) => settings.isGiven(key) });
  return {
    carriesOver: [`${bytes} in the tier, in ${countOf(list.queues.length, 'queue')}, until they expire`],
    findings: [
      {
        id: ID,
        severity: 'note',
        text: `Gantry reads the tier and adds nothing to it. Messages that are not in it yet stay for ${hours} hours${settings?.isGiven('fileReservedTime') ? '' : ', and longer if they are unread'}.`,
        advice: 'To keep them longer, set gantryBucket.',
      },
      {
        id: ID,
        severity: 'note',
        text:
          'On the way back, Java continues the tier of a queue only if the log still has the first message that the tier ' +
          "lacks. Otherwise it deletes that queue's whole tier. It cannot read gantryBucket.",
        advice: `Go back within ${hours} hours, or raise gantryKeepConsumedHours until you are sure to stay${settings?.isGiven('fileReservedTime') ? ', and remove fileReservedTime' : ''}.`,
      },
    ],
  };
}
