/**
 * A module hook for `node --import` that scrambles skein's human-readable text: the result of each `describe…` function in
 * `model/reasons`, and every error message. Code that depends on the wording of such text then fails the pairwise tests.
 */
import assert from 'node:assert/strict'
import { type LoadHook, register } from 'node:module'
import { isMainThread } from 'node:worker_threads'

/** Scrambling twice must not restore the text, because one message may contain another. */
function scramble(text: string): string {
  return text.replace(/[a-z]/g, (letter) => String.fromCharCode(letter.charCodeAt(0) + 0x3cf))
}

export const load: LoadHook = async (url, context, next) => {
  const loaded = await next(url, context)
  if (!/\/lib\/(?:model\/reasons\/|base\/errors\.js)/.test(url)) return loaded
  const source = Buffer.from(loaded.source as Uint8Array)
    .toString()
    .replace(
      /^export function (describe\w+)\(/gm,
      'export const $1 = (...args) => scramble($1Plainly(...args))\nfunction $1Plainly(',
    )
    .replace('super(message,', 'super(scramble(message),')
  return { ...loaded, source: `${source}\n${scramble.toString()}` }
}

if (isMainThread) {
  register(import.meta.url)
  const { describeTaskReason } = await import('../../../lib/model/reasons/task.js')
  const { SkeinError } = await import('../../../lib/base/errors.js')
  assert.doesNotMatch(describeTaskReason({ code: 'displaced' }), /[a-z]/)
  assert.doesNotMatch(new SkeinError('ERR_SKEIN_ABORTED', 'aborted', { what: 'test' }).message, /[a-z]/)
}
