import { addAbortSignal, type Readable } from 'node:stream'

const newline = 0x0a

/**
 * Reads at most `bytesMax` bytes, and closes the stream unless `keepsOpen` is set. With `isLine`, stops after the first chunk that
 * has a newline.
 */
export async function readStreamAtMost(
  stream: Readable,
  bytesMax: number,
  {
    isLine = false,
    keepsOpen = false,
    signal,
  }: { readonly keepsOpen?: boolean; readonly isLine?: boolean; readonly signal?: AbortSignal | undefined } = {},
): Promise<Buffer> {
  if (signal !== undefined) addAbortSignal(signal, stream)
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of stream.iterator({ destroyOnReturn: !keepsOpen }) as AsyncIterable<Uint8Array>) {
    chunks.push(chunk)
    length += chunk.length
    if (length >= bytesMax || (isLine && chunk.includes(newline))) break
  }
  return Buffer.concat(chunks).subarray(0, bytesMax)
}
