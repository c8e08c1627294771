/**
 * The forms in which an app may write the `snapshot` method of its replicated state machine. Each wraps `read`, which returns the
 * current state as chunks. It reads as late as its form allows, so that a test notices commands applied during a snapshot.
 */
import { setImmediate } from 'node:timers/promises'

type Read = () => readonly Uint8Array[]

async function later(): Promise<void> {
  for (let tick = 0; tick < 20; tick++) await setImmediate()
}

export const snapshotForms = {
  'an array': (read: Read) => read,
  'a generator': (read: Read) =>
    function* () {
      for (const at of read().keys()) yield read()[at] as Uint8Array
    },
  'a promise': (read: Read) => () => later().then(read),
  'an async generator': (read: Read) =>
    async function* () {
      await later()
      yield* read()
    },
}
