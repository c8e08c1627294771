/** Writes binary data to stdout, for the commands that accept `-` as their output file. */
import { invalidOption } from '../../../model/options.js'
import type { CliDeps } from '../deps.js'

export function rejectTerminal({ stdout }: CliDeps, what: string): void {
  if (stdout.isTTY) throw invalidOption('output', `pipe the ${what} to a program, or name a file`, undefined)
}

export async function writeBytes({ stdout }: CliDeps, pieces: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const piece of pieces) {
    stdout.write(piece)
    await stdout.ready()
  }
}
