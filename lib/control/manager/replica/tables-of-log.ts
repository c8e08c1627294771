import type { Clock } from '../../../base/clock.js'
import type { Random } from '../../../base/random.js'
import { LogSealing, RecordSealer, type RecordSealing } from '../../../protocol/security/index.js'
import { Store } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { alignMachine } from '../../../raft/runner/index.js'
import { readLog } from '../../../raft/wal/index.js'
import { EncryptedMachine } from './encrypted-machine.js'

export interface TablesOfLogOptions {
  readonly sealing: RecordSealing
  readonly clock: Clock
  readonly random: Random
}

/**
 * The tables of a stopped manager once every entry of its log counts as committed, as after a recovery. Changes nothing on disk.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT; or the error of the file system when a file cannot be read
 */
export async function tablesOfLog(dir: string, { sealing, clock, random }: TablesOfLogOptions): Promise<StoreView> {
  const { contents, disk } = await readLog(dir)
  const { hardState, snapshot, entries } = contents
  const commit = entries.at(-1)?.index ?? snapshot?.index ?? 0
  const store = await Store.open({ clock, random })
  const machine = new EncryptedMachine(store, new LogSealing(sealing), new RecordSealer('snapshots', sealing))
  await alignMachine(
    machine,
    { dir, disk, contents: { ...contents, ...(hardState && { hardState: { ...hardState, commit } }) } },
    clock,
  )
  return store.view()
}
