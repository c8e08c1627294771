// One Yjs document on its owner. It speaks the protocol of y-websocket.
import * as decoding from 'lib0/decoding'
import * as encoding from 'lib0/encoding'
import * as sync from 'y-protocols/sync'
import * as Y from 'yjs'
import { load, save } from './storage.mjs'

/** Leaves a margin below the 1 MiB of a key's value. */
export const documentBytesMax = 900_000
const syncMessage = 0

export async function openDocument(kv, name, { signal, fence }) {
  const log = (what) => console.log(`${new Date().toISOString()} ${what} ${name} with fence ${fence}`)
  const [doc, sockets] = [new Y.Doc(), new Set()]
  const stored = await load(kv, name, fence)
  if (stored) Y.applyUpdate(doc, stored)
  let sizeBytes = stored?.length ?? 0
  let [edits, savedEdits] = [0, 0]
  let saving

  async function saveEdits() {
    if (savedEdits === edits) return
    const [count, state] = [edits, Y.encodeStateAsUpdate(doc)]
    sizeBytes = state.length
    await save(kv, name, fence, state)
    savedEdits = count
  }
  const timer = setInterval(() => {
    saving ??= saveEdits()
      .catch((error) => console.error(`${name} was not saved: ${error.message}`))
      .finally(() => (saving = undefined))
  }, 1000)

  doc.on('update', (update) => {
    edits++
    sizeBytes += update.length
    const message = encode((encoder) => sync.writeUpdate(encoder, update))
    for (const socket of sockets) socket.send(message)
  })

  function receive(socket, data) {
    // After a pause of this process, a message can arrive before the room has been closed.
    if (signal.aborted || !sockets.has(socket)) return
    const decoder = decoding.createDecoder(data)
    // y-websocket takes the echo of its presence messages as a heartbeat.
    if (decoding.readVarUint(decoder) !== syncMessage) return socket.send(data)
    const [type, body] = [decoding.readVarUint(decoder), decoding.readVarUint8Array(decoder)]
    if (type === sync.messageYjsSyncStep1) socket.send(encode((encoder) => sync.writeSyncStep2(encoder, doc, body)))
    else if (!fits(body)) disconnect(socket, 1009, 'the document is too large')
    else Y.applyUpdate(doc, body)
  }

  /** An update may replace as much as it adds, so near the limit it is tried on a copy. */
  function fits(update) {
    if (sizeBytes + update.length <= documentBytesMax) return true
    const copy = new Y.Doc()
    for (const each of [Y.encodeStateAsUpdate(doc), update]) Y.applyUpdate(copy, each)
    return Y.encodeStateAsUpdate(copy).length <= documentBytesMax
  }

  function disconnect(socket, code, reason) {
    sockets.delete(socket)
    socket.close(code, reason)
  }

  log('opened')
  return {
    text: () => doc.getText().toString(),
    connect(socket) {
      sockets.add(socket)
      socket.on('close', () => sockets.delete(socket)).on('error', () => sockets.delete(socket))
      socket.on('message', (data) => {
        try {
          receive(socket, data)
        } catch {
          disconnect(socket, 1007, 'invalid message')
        }
      })
      // The browser responds with the edits that this owner lacks, including those that a crashed owner had not saved.
      socket.send(encode((encoder) => sync.writeSyncStep1(encoder, doc)))
    },
    isBusy: () => sockets.size > 0 || savedEdits < edits,
    async close() {
      clearInterval(timer)
      for (const socket of sockets) disconnect(socket, 1012, 'the document is moving')
      await saving
      await saveEdits()
      log('closed')
    },
  }
}

function encode(write) {
  const encoder = encoding.createEncoder()
  encoding.writeVarUint(encoder, syncMessage)
  write(encoder)
  return encoding.toUint8Array(encoder)
}
