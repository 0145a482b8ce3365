// A broker keeps the unread messages of a group until that group is deleted. A service wants that. An example does not,
// so its last member deletes the group.

import { AdminClient } from 'gantry/client';

export async function deleteUnusedGroup(group: string): Promise<void> {
  const admin = new AdminClient({ namesrvAddr: process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876' });
  await admin.start();
  try {
    if ((await admin.consumerConnection(group)) === undefined) await admin.deleteSubscriptionGroup(group);
  } finally {
    await admin.close();
  }
}
