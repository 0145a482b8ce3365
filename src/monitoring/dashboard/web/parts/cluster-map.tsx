// Draws the groups of brokers: a row for each group, and in it a tile for each copy of its log.

import type { BrokerGroup, Copy } from '../../api.ts';
import { link } from '../route.ts';
import { bytes, count, type Phrase, t, visible } from '../text.ts';

const ROLES: Record<Copy['role'], Phrase> = {
  master: 'master',
  slave: 'slave',
  replaced: 'replaced master',
  unknown: 'no answer',
};

/** `drawn` is the address of the broker whose log the page shows. */
export function ClusterMap({ groups, drawn }: { groups: BrokerGroup[]; drawn?: string }) {
  if (groups.length === 0) return <p class="empty">{t('No broker has registered with the name servers.')}</p>;
  const hasClusters = groups.some(({ cluster }) => cluster !== groups[0]!.cluster);
  const isFlat = groups.every(({ copies }) => copies.length === 1);
  return (
    <div class={`cluster ${isFlat ? 'flat' : ''}`}>
      {groups.map(({ name, cluster, epoch, copies }) => (
        <div key={name} class="broker-group" data-group={name}>
          <div>
            <b class="name">{visible(name)}</b>{' '}
            <span class="muted name">
              {hasClusters && visible(cluster)} {epoch !== undefined && t('epoch {0}', epoch)}
            </span>{' '}
            {!copies.some(({ role }) => role === 'master') && <span class="badge bad">{t('no master')}</span>}
          </div>
          <div class="copies">
            {copies.map((copy) => (
              <Tile key={copy.address} copy={copy} isDrawn={copy.address === drawn} />
            ))}
          </div>
        </div>
      ))}
    </div>
  );
}

function Tile({ copy, isDrawn }: { copy: Copy; isDrawn: boolean }) {
  const { address, behindBytes, diskUsed, error, following, gantry, id, inSync, logEnd, role } = copy;
  const isAdrift = role === 'replaced' || (role === 'slave' && (inSync === false || following === false));
  const tone = role === 'unknown' ? 'bad' : isAdrift ? 'warn' : role === 'master' ? 'good' : '';
  const facts = [
    role === 'master' && logEnd !== undefined && t('log ends at {0}', count(logEnd)),
    behindBytes !== undefined && (behindBytes > 0 ? t('{0} behind', bytes(behindBytes)) : t('up to date')),
    role === 'slave' &&
      (following === false ? t('not connected') : inSync !== undefined && t(inSync ? 'in sync' : 'not in sync')),
    diskUsed !== undefined && t('disk {0}%', count(100 * diskUsed)),
    gantry === false && 'RocketMQ',
  ];
  return (
    <div class={`copy ${tone}`} data-role={role} aria-current={isDrawn ? 'true' : undefined}>
      <span class="heading">
        <b>
          <i class={`dot ${tone}`} />
          {t(ROLES[role])}
        </b>
        {id !== undefined && <span class="muted">{t('id {0}', id)}</span>}
      </span>
      {gantry ? (
        <a class="mono name" href={link('overview', { member: address })} title={t('Show its log')}>
          {visible(address)}
        </a>
      ) : (
        <span class="mono name">{visible(address)}</span>
      )}
      <span class="muted name">{error === undefined ? facts.filter(Boolean).join(' · ') : visible(error)}</span>
    </div>
  );
}
