/**
 * The differences from Docker Swarm about which a deploy prints no warning. The migration guide shows this table, and
 * `table.test.ts` checks that the two match.
 */

interface Difference {
  readonly swarm: string
  readonly skein: string
  /** Why it needs no warning, or what to do. */
  readonly reason: string
  /**
   * The comparison test deploys the same stack on both systems. These of its observations, as `case/name`, may differ for this
   * reason.
   */
  readonly covers: readonly string[]
}

export const harmless: readonly Difference[] = [
  {
    swarm: 'A deploy returns at once.',
    skein: 'It waits for the outcome.',
    reason: '`--detach` returns at once.',
    covers: [],
  },
  {
    swarm: 'A failed update pauses.',
    skein: 'It rolls back.',
    reason: '`failure_action: pause` still pauses.',
    covers: ['failures/unset'],
  },
  {
    swarm: 'An unchanged deploy leaves failed tasks alone.',
    skein: 'It retries them.',
    reason: 'Running and finished tasks stay.',
    covers: ['restarts/retried'],
  },
  {
    swarm: 'Removing `replicas` scales to 1.',
    skein: 'The count stays.',
    reason: 'No task is lost.',
    covers: ['updates/scaled'],
  },
  {
    swarm: 'A moved task gets an empty volume.',
    skein: 'Tasks stay with their data.',
    reason: 'You can [move the volume](move-and-copy-data.md).',
    covers: [],
  },
  {
    swarm: 'A changed secret or config needs a new name.',
    skein: 'A deploy updates it.',
    reason: 'New names work too.',
    covers: [],
  },
  {
    swarm: '`.env` is ignored.',
    skein: 'It supplies variables.',
    reason: "The shell's values win.",
    covers: ['variables/DOT'],
  },
  {
    swarm: 'Containers have `com.docker.swarm.*` labels.',
    skein: 'They have `skein.*` labels and `SKEIN_*` variables.',
    reason: 'Each label has [a replacement](#container-labels).',
    covers: ['plain/labels', 'plain/variables'],
  },
  {
    swarm: 'Logs are unbounded, and a memory limit allows swap.',
    skein: 'Logs rotate, and the limit includes swap.',
    reason: 'Both protect the host.',
    covers: ['plain/logging', 'settings/swap'],
  },
  {
    swarm: '`docker ps` shows health.',
    skein: '`skein service ps` does.',
    reason: 'The same check runs.',
    covers: ['health/isShown'],
  },
  {
    swarm: "A task's address works on every node.",
    skein: 'Only with [`--routed`](clustered-software.md). Subnets and the MTU differ, and there is no extra `eth1`.',
    reason: 'Service names work everywhere.',
    covers: ['plain/interfaces', 'names/mtu'],
  },
  {
    swarm: 'The kernel forwards connections.',
    skein: 'A [proxy](names.md#differences-from-overlay-networks) does, and accepts them before a task listens.',
    reason: 'Wait with a health check instead of `nc -z`.',
    covers: ['names/closedPort', 'names/none'],
  },
]

export function tableText(): string {
  const rows = harmless.map(({ swarm, skein, reason }) => `| ${swarm} | ${skein} | ${reason} |`)
  return ['| In Swarm | In skein | Note |', '| --- | --- | --- |', ...rows].join('\n')
}
