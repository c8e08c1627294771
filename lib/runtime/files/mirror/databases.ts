/** Recognises the files of databases, which are consistent only if they are all read at the same moment. */
import type { WalkedFile } from './walk.js'

/** These files mark the directories of PostgreSQL, MySQL, MongoDB, LevelDB, RocksDB and Redis. */
export const databaseMark = /\/(?:PG_VERSION|ibdata1|WiredTiger|MANIFEST-\d+|[^/]*\.aof\.manifest)$/
export const databaseFile = /\.(?:db|sqlite3?)$/

/** Windows leaves this cache in folders of pictures. */
const thumbnails = /\/thumbs\.db$/i
const sqlite = { header: Buffer.from('SQLite format 3\0'), pageBytesMin: 512 }

export function isOfDatabase({ entry: { type, path, sizeBytes }, blocks }: WalkedFile): boolean {
  if (type !== 'file' || thumbnails.test(path)) return false
  if (databaseMark.test(path) || databaseFile.test(path)) return true
  // An SQLite file may have any name, but it consists of whole pages.
  const [first] = sizeBytes % sqlite.pageBytesMin === 0 ? blocks() : []
  return first?.[1].subarray(0, sqlite.header.length).equals(sqlite.header) === true
}
