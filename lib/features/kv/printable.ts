import { isUtf8 } from 'node:buffer'

const property = { value: asText, writable: true, configurable: true }

/**
 * Makes a value that is text print as that text, instead of `104,105`. A Buffer would do so too, but it differs from a Uint8Array
 * in `slice`, in JSON and in strict comparisons.
 */
export function withPrintableValue<Entry extends { readonly value?: Uint8Array | undefined }>(entry: Entry): Entry {
  if (entry.value !== undefined && !Buffer.isBuffer(entry.value)) Object.defineProperty(entry.value, 'toString', property)
  return entry
}

function asText(this: Uint8Array): string {
  return isUtf8(this) ? Buffer.from(this).toString() : this.join()
}
