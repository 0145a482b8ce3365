export {
  type Assignment,
  type Authority,
  type DutySet,
  initialRoleState,
  nextRoleState,
  type RoleAction,
  type RoleEvent,
  type RoleState,
} from './role/role-machine.ts';
