// Gives each topic a folder name that the file system allows and can tell from the others.

export { QueueNames } from './queue-names.ts';
export { reportNames, sharedFolders, sharingText } from './shared-folders.ts';
export { nameRulesOf, TopicFolders, withTopicFolders } from './topic-folders.ts';
