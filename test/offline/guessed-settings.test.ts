// Without -c, the tools take a store's settings from its files. None of them may make an intact store look corrupt.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, silentLogger } from '../../src/common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import { checkStore, StoreDirectory } from '../../src/offline/index.ts';
import { settingsOf } from '../../src/offline/settings.ts';
import { listIndexFiles } from '../../src/offline/verify/index.ts';
import { MessageStore, PutResult } from '../../src/store/index.ts';
import { putRequest } from '../../src/store/put/put-request.test.support.ts';
import { assertSound, flip, ROOT } from './stores.ts';
