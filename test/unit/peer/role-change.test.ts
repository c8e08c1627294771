/**
 * Tests that `RoleChange`, which promotes a worker or demotes a manager, survives a crash at any disk write. A role change
 * arrives as a renewed certificate. A manager must never run under a Raft id whose log was deleted, because it would have
 * forgotten its votes.
 */
import t from 'tap'
import type { NodeRole } from '../../../lib/model/nodes/node.js'
import type { StoredIdentity } from '../../../lib/peer/directory/state-dir.js'
import type { ManagerPart } from '../../../lib/peer/manager-part.js'
import { RoleChange, type RoleChangeDeps } from '../../../lib/peer/role-change.js'
import type { RenewResponse } from '../../../lib/protocol/contract/peers/join.js'
import type { KeyPair } from '../../../lib/protocol/security/index.js'

interface RoleResponse {
  readonly role: NodeRole
  readonly raftId: number | undefined
}

/** A fake peer directory, with the history of the processes that used it. */
class Disk {
  identity: RoleResponse
  /** The role in the stored certificate. */
  keys: NodeRole
  /** The raft id whose log is on disk. */
  log: number | undefined
  /** Raft ids whose log was thrown away: they have forgotten their votes. */
  readonly forgotten = new Set<number>()
  /** The number of writes left before the process is killed. */
  writesLeft = Number.POSITIVE_INFINITY
  writes = 0
  /** Raft ids under which a manager ran, in this order. */
  readonly ran: number[] = []

  constructor(identity: RoleResponse) {
    this.identity = identity
    this.keys = identity.role
    this.log = identity.raftId
  }

  write(action: () => void): void {
    if (this.writesLeft-- <= 0) throw new Error('killed')
    action()
    this.writes++
  }

  /** Runs a process on this directory. It receives a renewal if its keys or identity do not match the desired role. */
  async run(response: RoleResponse): Promise<{ readonly role: NodeRole; readonly failed: unknown }> {
    let failed: unknown
    let presented = this.keys
    let running: number | undefined
    const deps = {
      own: {
        credentials: {
          get role() {
            return presented
          },
        },
        certified: async () => this.write(() => (this.keys = presented = response.role)),
      },
      pool: { renewLinks: () => undefined },
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      self: () => ({ node: 'me', managers: [], ...this.identity }) as unknown as StoredIdentity,
      keep: async ({ role, raftId }: StoredIdentity) => this.write(() => (this.identity = { role, raftId })),
      managers: () => [{ node: 'me', address: '' }],
      openManager: async () => {
        const { raftId } = this.identity
        if (raftId === undefined || this.keys !== 'manager') throw new Error('a manager without its id or keys')
        if (this.log !== undefined && this.log !== raftId) throw new Error('the log is of another raft id')
        if (this.forgotten.has(raftId)) throw new Error('votes under this id are forgotten')
        if (running !== undefined) throw new Error('two at once')
        running = raftId
        const start = (): void => {
          this.log = raftId
          this.ran.push(raftId)
        }
        const stop = async (): Promise<void> => {
          running = undefined
        }
        return { start, stop, manager: { release: () => undefined } } as unknown as ManagerPart
      },
      settle: () => undefined,
      forget: async () =>
        this.write(() => {
          if (running !== undefined) throw new Error('thrown away while it runs')
          if (this.log !== undefined) this.forgotten.add(this.log)
          this.log = undefined
        }),
      fail: (error: unknown) => {
        failed = error
      },
    }
    const roles = new RoleChange(deps as unknown as RoleChangeDeps)
    const needsRenewal = (): boolean =>
      presented !== this.identity.role || presented !== response.role || this.identity.raftId !== response.raftId
    try {
      await roles.begin()
      if (needsRenewal()) await roles.renewed({} as KeyPair, { ...response, was: presented } as unknown as RenewResponse)
    } catch (error) {
      failed ??= error
    }
    await roles.stop()
    return { role: this.identity.role, failed }
  }
}

const cases: readonly (readonly [title: string, before: RoleResponse, after: RoleResponse])[] = [
  ['promoted', { role: 'worker', raftId: undefined }, { role: 'manager', raftId: 7 }],
  ['demoted', { role: 'manager', raftId: 3 }, { role: 'worker', raftId: undefined }],
  ['demoted and promoted again before it noticed', { role: 'manager', raftId: 3 }, { role: 'manager', raftId: 7 }],
]
for (const [title, before, after] of cases) {
  t.test(`${title}: after a kill at any write, the next process completes the change`, async (t) => {
    const full = new Disk(before)
    t.equal((await full.run(after)).failed, undefined)
    t.ok(full.writes >= 3, 'there are steps to be killed between')
    for (let writes = 0; writes < full.writes; writes++) {
      const disk = new Disk(before)
      disk.writesLeft = writes
      t.match((await disk.run(after)).failed, { message: 'killed' }, `after ${writes} writes`)
      disk.writesLeft = Number.POSITIVE_INFINITY
      const { role, failed } = await disk.run(after)
      t.equal(failed, undefined, `after ${writes} writes`)
      t.same([role, disk.keys, disk.identity.raftId], [after.role, after.role, after.raftId])
      t.equal(disk.log, after.raftId, 'a worker has no log, a manager its own')
      if (after.role === 'manager') t.equal(disk.ran.at(-1), after.raftId)
      else t.notOk(disk.ran.includes(7))
    }
  })
}

t.test('a certificate for the current role changes nothing', async (t) => {
  const disk = new Disk({ role: 'manager', raftId: 3 })
  const response: RoleResponse = { role: 'manager', raftId: 3 }
  t.equal((await disk.run(response)).failed, undefined)
  t.same([disk.writes, disk.ran, disk.log], [0, [3], 3])
})
