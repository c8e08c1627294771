import { unreachable } from '../../base/assert.js'
import { channels } from '../../base/wire/channels.js'
import { decode, encodeBorrowed } from '../../base/wire/codec.js'
import { badMessage, natural, string } from '../../base/wire/decode.js'
import type { ValueCounter } from '../../base/wire/scan.js'

/** The kind of call: `call` has one response, `stream` returns a stream of items, and `up` uploads chunks and has one response. */
export type CallMode = 'call' | 'stream' | 'up'

/**
 * The RPC messages on a connection between peers. The caller picks the id: even for the end that connected and odd for the end
 * that accepted, so ids never collide. Items flow from callee to caller in a `stream`, and from caller to callee in an `up`.
 * Flow-control credit goes the opposite way.
 */
export type RpcMessage =
  | {
      readonly type: 'call'
      readonly id: number
      readonly mode: CallMode
      readonly method: string
      readonly params: unknown
      readonly deadlineMs: number
    }
  | { readonly type: 'result'; readonly id: number; readonly value: unknown }
  | { readonly type: 'error'; readonly id: number; readonly code: string; readonly message: string; readonly detail: unknown }
  | { readonly type: 'cancel'; readonly id: number }
  | { readonly type: 'item'; readonly id: number; readonly value: unknown }
  | { readonly type: 'credit'; readonly id: number; readonly grantedBytes: number }
  | { readonly type: 'end'; readonly id: number }

/** A message is encoded as [type index, id, …], so the order of this list must never change. */
const types = ['call', 'result', 'error', 'cancel', 'item', 'credit', 'end'] as const
const modes = ['call', 'stream', 'up'] as const
const methodMaxChars = 100

/** Encodes a message as MessagePack. The result is a view of a reused buffer, so the caller must copy it at once. */
export function encodeRpc(message: RpcMessage): Uint8Array {
  return encodeBorrowed([types.indexOf(message.type), message.id, ...fieldsOf(message)])
}

/** Recognises a result without decoding it: a MessagePack fixarray whose first element is the `result` type. */
export function isResult([list = 0, type = 0]: Uint8Array): boolean {
  return list >> 4 === 9 && type === types.indexOf('result')
}

/** Reads the id and method from the first bytes of a call. Undefined for other messages and for unusual encodings. */
export function headOfCall(bytes: Uint8Array): { readonly id: number; readonly method: string } | undefined {
  const [list, type] = bytes
  if (list !== 0x96 || type !== types.indexOf('call')) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  // The longest head ends before this: an id of 5 bytes, the mode, and a method with its length.
  if (bytes.length < 2 + 5 + 1 + 2 + methodMaxChars) return undefined
  const token = view.getUint8(2)
  const idBytes = token <= 0x7f ? 0 : { 204: 1, 205: 2, 206: 4 }[token]
  if (idBytes === undefined) return undefined
  const id = idBytes === 0 ? token : Number.parseInt(Buffer.from(bytes.subarray(3, 3 + idBytes)).toString('hex'), 16)
  const at = 3 + idBytes + 1
  const length = view.getUint8(at)
  const [from, chars] = length >> 5 === 0b101 ? [at + 1, length & 0x1f] : [at + 2, length === 0xd9 ? view.getUint8(at + 1) : -1]
  if (chars < 0 || chars > methodMaxChars) return undefined
  return { id, method: Buffer.from(bytes.subarray(from, from + chars)).toString('latin1') }
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function decodeRpc(bytes: Uint8Array, valuesMax?: number, counter?: ValueCounter): RpcMessage {
  const fields = decode(bytes, channels.rpc.maxBytes, valuesMax, counter)
  if (!Array.isArray(fields)) throw badMessage('rpc', 'an array', fields)
  const type = types[natural(fields[0], 'rpc[0]')]
  const id = natural(fields[1], 'rpc[1]')
  switch (type) {
    case 'call': {
      const mode = modes[natural(fields[2], 'rpc.mode')]
      const method = string(fields[3], 'rpc.method')
      if (mode === undefined) throw badMessage('rpc.mode', '0, 1 or 2', fields[2])
      if (method.length > methodMaxChars) throw badMessage('rpc.method', `at most ${methodMaxChars} characters`, method)
      return { type, id, mode, method, params: fields[4], deadlineMs: natural(fields[5], 'rpc.deadlineMs') }
    }
    case 'result':
    case 'item':
      return { type, id, value: fields[2] }
    case 'error':
      return { type, id, code: string(fields[2], 'rpc.code'), message: string(fields[3], 'rpc.message'), detail: fields[4] }
    case 'credit':
      return { type, id, grantedBytes: natural(fields[2], 'rpc.grantedBytes') }
    case 'cancel':
    case 'end':
      return { type, id }
    case undefined:
      throw badMessage('rpc[0]', 'a known message', fields[0])
    default:
      return unreachable(type)
  }
}

function fieldsOf(message: RpcMessage): readonly unknown[] {
  switch (message.type) {
    case 'call':
      return [modes.indexOf(message.mode), message.method, message.params, message.deadlineMs]
    case 'result':
    case 'item':
      return [message.value]
    case 'error':
      return [message.code, message.message, message.detail]
    case 'credit':
      return [message.grantedBytes]
    case 'cancel':
    case 'end':
      return []
    default:
      return unreachable(message)
  }
}
