// Most parts of a running store work with the log, its queues and the settings. Each adds what else it uses.

import type { BaseDependencies } from '../../../common/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import type { QueueStores } from '../consume-queue/index.ts';

export interface LogParts extends BaseDependencies {
  readonly config: MessageStoreConfig;
  readonly log: CommitLog;
  readonly queueStores: QueueStores;
}
