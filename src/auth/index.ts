// Users, permissions and signatures, for both protocols. security-policy.ts derives from the settings whom each port
// serves.

export { isAddressRange } from '../remoting/index.ts';
export { AccessControl } from './access-control.ts';
export { innerUserFault } from './account-admin.ts';
export { readAclInfo } from './account-info.ts';
export { AccountStore } from './account-store.ts';
export { type AuthConfig, authConfigOf, credentialsIn, innerCredentials } from './auth-config.ts';
export { openAccounts, protectBroker } from './broker-access.ts';
export { type Caller, callerFields, SECOND_IP_FIELD } from './caller.ts';
export { guardChanges } from './change-guard.ts';
export { type AccessExplanation, explainAccess } from './explain-access.ts';
export { exposureWarning, reportExposure } from './exposure.ts';
export { GrpcGuard, grpcCallers } from './grpc-guard.ts';
export { defaultListenHost, isLocalHost } from './listen-host.ts';
export { listedMembers, type MemberSources } from './member-addresses.ts';
export { messageNeeds } from './message-needs.ts';
export {
  type Action,
  type Need,
  type PolicyEntry,
  parseResource,
  resourceKey,
  subjectOf,
  type User,
  usernameOf,
} from './model.ts';
export { RemoteAccounts } from './remote-accounts.ts';
export { RemotingGuard } from './remoting-guard.ts';
export { ReplicaAccess } from './replica-access.ts';
export { ReplicaLogin } from './replica-login.ts';
export { CHANGE_JOBS, consumingNeeds, groupNeed, topicNeed } from './request-needs.ts';
export { requiresSignatures, type SecurityPolicy, securityPolicy } from './security-policy.ts';
export { type SuperUser, type SuperUsersAnswer, sealUsers } from './super-users.ts';
export { tlsOf } from './tls-settings.ts';
