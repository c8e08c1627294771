/**
 * Reads and verifies Raft's write-ahead log at startup, and truncates an incomplete ("torn") last write. Any other damage is
 * refused, because a peer that loses acknowledged state violates Raft's safety (Ongaro 2014 §3.8). The log is a numbered series
 * of segment files; each but the last ends with a "seal" record.
 */
import { join } from 'node:path'
import { isError, messageOf, SkeinError } from '../../base/errors.js'
import { diskFull } from '../../base/storage/disk-full.js'
import { decodeRecordBody, type WalBatch } from './batch.js'
import { readEntireFile, type WalFiles } from './files.js'
import { type SegmentScan, scanRecords } from './record.js'
import { ReplayError, type WalContents, WalReplay } from './replay.js'
import { decodeSegmentHeader, type SegmentHeader, segmentHeaderBytes, segmentName, segmentSeq } from './segment.js'

/** A torn write that was truncated from the log. `copy` names a copy of the original file, if there was space for it. */
export interface Repair {
  /** The segment that was truncated. */
  readonly file: string
  /** Its new length in bytes. */
  readonly offset: number
  /** What was found there. */
  readonly why: string
  /** The path of a copy of the original segment. Undefined if there was no disk space for it. */
  readonly copy: string | undefined
}

export interface SegmentFound {
  readonly path: string
  readonly seq: number
  readonly sizeBytes: number
  readonly allocatedBytes: number
  readonly crc: number
  readonly maxIndex: number
  readonly records: number
  /** Offset of the last record, or 0 if the segment has only one record. */
  readonly lastWriteAt: number
}

export interface WalRecovery {
  readonly contents: WalContents
  readonly segments: readonly SegmentFound[]
  readonly repaired: Repair | undefined
}

interface Owner {
  readonly clusterId: string
  readonly nodeId: number
}

interface SegmentRead {
  readonly path: string
  readonly header: SegmentHeader
  readonly fileBytes: number
  readonly scan: SegmentScan
  readonly batches: readonly WalBatch[]
  readonly sealed: boolean
}

/**
 * Undefined when the directory holds no log yet.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE (another raft id's log)
 */
export async function recoverWal(files: WalFiles, dir: string, owner: Owner): Promise<WalRecovery | undefined> {
  const seqs = await cleanAndList(files, dir)
  if (seqs.length === 0) return undefined
  rejectGaps(dir, seqs)

  const reads: SegmentRead[] = []
  for (const seq of seqs) reads.push(await readSegment(files, join(dir, segmentName(seq)), seq, owner, reads.at(-1)))
  await dropUnfinishedRotation(files, dir, reads)
  for (const read of reads.slice(0, -1)) requireSealed(read)

  const last = reads.at(-1) as SegmentRead
  rejectMissingSuccessor(dir, last)
  const repaired = await repairTail(files, dir, last)
  return { contents: replayAll(dir, reads), segments: reads.map(summariseSegment), repaired }
}

async function cleanAndList(files: WalFiles, dir: string): Promise<readonly number[]> {
  const names = await files.list(dir)
  for (const name of names) if (name.endsWith('.tmp')) await files.remove(join(dir, name))
  return names
    .map(segmentSeq)
    .filter((seq) => seq !== undefined)
    .sort((a, b) => a - b)
}

function rejectGaps(dir: string, seqs: readonly number[]): void {
  for (let i = 1; i < seqs.length; i++) {
    const expected = (seqs[i - 1] as number) + 1
    if (seqs[i] !== expected) throw corruptFileError(join(dir, segmentName(expected)), undefined, 'the segment is missing')
  }
}

async function readSegment(
  files: WalFiles,
  path: string,
  seq: number,
  owner: Owner,
  before: SegmentRead | undefined,
): Promise<SegmentRead> {
  const contents = await readEntireFile(files, path)
  const bytes = Buffer.from(contents.buffer, contents.byteOffset, contents.byteLength)
  const head = decodeSegmentHeader(bytes)
  if (head.state === 'bad') throw corruptFileError(path, 0, head.reason)
  rejectForeignLog(path, head.header, owner)
  if (head.header.seq !== seq) throw corruptFileError(path, 0, `the file holds segment ${head.header.seq}`)
  if (before?.sealed && head.header.previousCrc !== before.scan.crc) {
    throw corruptFileError(path, 0, 'the segment does not continue the one before it')
  }
  const scan = scanRecords(bytes, segmentHeaderBytes, head.crc)
  const { batches, sealed } = decodeRecords(path, scan)
  return { path, header: head.header, fileBytes: bytes.length, scan, batches, sealed }
}

function rejectForeignLog(path: string, header: SegmentHeader, owner: Owner): void {
  if (header.clusterId !== owner.clusterId) {
    throw new SkeinError(
      'ERR_SKEIN_OTHER_CLUSTER',
      `${path}: this log belongs to cluster ${header.clusterId}, not to ${owner.clusterId}; use another data directory`,
      { ours: owner.clusterId, theirs: header.clusterId, reason: 'directory' },
    )
  }
  if (header.nodeId !== owner.nodeId) {
    throw new SkeinError(
      'ERR_SKEIN_DIR_UNUSABLE',
      `${path}: this log belongs to raft id ${header.nodeId}, not to ${owner.nodeId}; a peer never takes over another's log`,
      { dir: path },
    )
  }
}

function decodeRecords(path: string, scan: SegmentScan): { readonly batches: readonly WalBatch[]; readonly sealed: boolean } {
  const batches: WalBatch[] = []
  let sealed = false
  for (const record of scan.records) {
    if (sealed) throw corruptFileError(path, record.offset, 'a record follows the seal of the segment')
    try {
      // Copy the payload. Entries are views into it and would otherwise keep the whole file in memory.
      const body = decodeRecordBody(new Uint8Array(record.payload))
      if (body.type === 'seal') sealed = true
      else for (const batch of body.batches) batches.push(batch)
    } catch (error) {
      throw corruptFileError(path, record.offset, `the record does not decode: ${messageOf(error)}`)
    }
  }
  return { batches, sealed }
}

/**
 * Rotation creates the next segment before sealing the old one. After a crash in between, the new segment holds only a copy of
 * the state and can be removed.
 */
async function dropUnfinishedRotation(files: WalFiles, dir: string, reads: SegmentRead[]): Promise<void> {
  const [before, last] = [reads.at(-2), reads.at(-1)]
  if (before === undefined || last === undefined || before.sealed) return
  if (last.scan.records.length > 1 || last.scan.tail.state !== 'clean') return
  await files.remove(last.path)
  await files.syncDir(dir)
  reads.pop()
}

function requireSealed({ path, scan, sealed }: SegmentRead): void {
  const { tail } = scan
  if (tail.state !== 'clean') throw corruptFileError(path, tail.offset, `${tail.reason}, and later segments exist`)
  if (!sealed) throw corruptFileError(path, tail.offset, 'the segment ends without its seal, and later segments exist')
}

function rejectMissingSuccessor(dir: string, last: SegmentRead): void {
  if (last.scan.tail.state === 'corrupt') throw corruptFileError(last.path, last.scan.tail.offset, last.scan.tail.reason)
  if (last.sealed) throw corruptFileError(join(dir, segmentName(last.header.seq + 1)), undefined, 'the segment is missing')
}

async function repairTail(files: WalFiles, dir: string, { path, scan }: SegmentRead): Promise<Repair | undefined> {
  const { tail } = scan
  if (tail.state !== 'torn') return undefined
  const copy = await saveTornCopy(files, dir, path, tail.offset)
  const file = await files.open(path)
  await file.truncate(tail.offset)
  await file.sync()
  await file.close()
  return { file: path, offset: tail.offset, why: tail.reason, copy }
}

/** Saves a copy of the torn file for diagnosis. Best effort, because a full disk must not prevent startup. */
async function saveTornCopy(files: WalFiles, dir: string, path: string, offset: number): Promise<string | undefined> {
  const copy = `${path}.${offset}.broken`
  try {
    const broken = await files.create(copy)
    try {
      await broken.write(await readEntireFile(files, path), 0)
      await broken.sync()
    } finally {
      await broken.close()
    }
    await files.syncDir(dir)
    // Keep only the newest copy, or frequent power failures would fill the disk.
    for (const name of await files.list(dir))
      if (name.endsWith('.broken') && join(dir, name) !== copy) await files.remove(join(dir, name))
    return copy
  } catch {
    await files.remove(copy).catch(() => undefined)
    return undefined
  }
}

function replayAll(dir: string, reads: readonly SegmentRead[]): WalContents {
  const replay = new WalReplay()
  for (const { batches } of reads) for (const batch of batches) replay.apply(batch)
  try {
    return replay.contents()
  } catch (error) {
    if (error instanceof ReplayError) throw corruptFileError(dir, undefined, error.message)
    throw error
  }
}

function summariseSegment({ path, header, fileBytes, scan, batches }: SegmentRead): SegmentFound {
  const torn = scan.tail.state === 'torn'
  const maxIndex = batches.reduce((max, batch) => Math.max(max, batch.entries?.at(-1)?.index ?? 0), 0)
  return {
    path,
    seq: header.seq,
    sizeBytes: scan.tail.offset,
    allocatedBytes: torn ? scan.tail.offset : Math.max(fileBytes, scan.tail.offset),
    crc: scan.crc,
    maxIndex,
    records: scan.records.length,
    lastWriteAt: scan.records.length > 1 ? (scan.records.at(-1)?.offset ?? 0) : 0,
  }
}

/** The advice given to the operator when a log is damaged. */
export const damagedLogRemedy =
  'remove the data directory and let this peer join again as a new member, under a new raft id: it may have forgotten what it voted for. ' +
  'An older copy of the directory is no remedy: it has forgotten votes and entries that others count on. ' +
  'If the majority is lost with it, `skein raft recover` makes another peer, whose log is whole, go on alone'

/** Creates the error for a damaged file, with its path, offset and remedy. */
export function corruptFileError(file: string, offset: number | undefined, reason: string): SkeinError<'ERR_SKEIN_CORRUPT'> {
  const where = offset === undefined ? file : `${file} at offset ${offset}`
  return new SkeinError(
    'ERR_SKEIN_CORRUPT',
    `${where}: ${reason}. To go on, ${damagedLogRemedy}`,
    offset === undefined ? { file } : { file, offset },
  )
}

const afterLogFailure =
  'The peer stops: after a failed write nobody knows what is on the disk. Check the disk, then start it again'

/** Creates the error for a failed write, sync or read. */
export function storageFailure(file: string, error: unknown, consequence = afterLogFailure): SkeinError<'ERR_SKEIN_STORAGE'> {
  const syscall = isError(error) && 'syscall' in error && typeof error.syscall === 'string' ? error.syscall : undefined
  return new SkeinError(
    'ERR_SKEIN_STORAGE',
    `${file}: ${messageOf(error)}. ${consequence}`,
    syscall === undefined ? { file } : { file, syscall },
    { cause: error },
  )
}

/** Error codes that mean this process cannot use the directory. */
const unusableCodes: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EEXIST', 'ENOENT'])

/** Classifies a failure to open a directory as a full disk, an unusable directory or a storage error. */
export function openFailure(dir: string, error: unknown): SkeinError {
  const { code, path } = isError(error) ? (error as NodeJS.ErrnoException) : {}
  const full = diskFull(path ?? dir, error)
  if (full !== undefined) return full
  if (unusableCodes.has(code)) {
    const message = `cannot use the directory ${dir}: ${messageOf(error)}; give one this process may create, read and write`
    return new SkeinError('ERR_SKEIN_DIR_UNUSABLE', message, { dir }, { cause: error })
  }
  return storageFailure(path ?? dir, error, 'Check the disk, then start this peer again')
}
