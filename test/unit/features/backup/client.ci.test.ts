/** Tests the retries and errors of `downloadBackup`, the client call that streams a backup from a manager. */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { downloadBackup } from '../../../../lib/features/backup/client.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'

const piece = Uint8Array.of(1)
const lost = new SkeinError('ERR_SKEIN_LINK_LOST', 'lost', { node: 'm1' })

/** Each stream plays the next script: it yields the items and throws the errors. */
function callerOf(...streams: readonly (readonly (Uint8Array | Error)[])[]): ControlCaller {
  let requests = 0
  return {
    call: () => Promise.reject(new Error('a backup is a stream')),
    async *stream() {
      for (const item of streams[requests++] ?? []) {
        if (item instanceof Error) throw item
        yield item as never
      }
    },
  }
}

async function read(caller: ControlCaller): Promise<number> {
  let count = 0
  for await (const _ of downloadBackup(caller, { passphrase: 'horse' })) count++
  return count
}

t.test('a backup is retried if the manager is lost before the first byte, but not later', async (t) => {
  t.equal(await read(callerOf([lost], [lost], [piece, piece])), 2)
  await t.rejects(read(callerOf([piece, lost], [piece, piece])), { code: 'ERR_SKEIN_LINK_LOST' })
  await t.rejects(read(callerOf([lost], [lost], [lost], [lost], [lost], [piece])), { code: 'ERR_SKEIN_LINK_LOST' })
})
