import { readIdentity, stateDirAt } from '../directory/state-dir.js'

/** The id of the node that a directory belongs to. Undefined if no peer has run there. */
export async function nodeOfDir(dir: string): Promise<string | undefined> {
  return (await readIdentity(stateDirAt(dir)))?.node
}
