/** The wire's decoder drops a byte order mark from the start of a long text. Such a key or name would turn into another. Pure. */

/** msgpackr decodes longer texts with `TextDecoder`. That must stay, because stored log entries have to replay as before. */
const intactBytesMax = 64

export const leadingMarkWords = 'expected no byte order mark (U+FEFF) at the start'

export function losesLeadingMark(text: string): boolean {
  return text.startsWith('\uFEFF') && Buffer.byteLength(text) > intactBytesMax
}
