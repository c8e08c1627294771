/**
 * Inspects a Raft directory without changing it, and reports each file's contents, any damage and the data lost. The log is a
 * numbered series of segment files. Each segment but the last ends with a "seal" record, which shows that another follows.
 */
import { constants } from 'node:fs'
import { access, open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isSkeinError, messageOf } from '../../base/errors.js'
import type { Entry, HardState } from '../core/state.js'
import { decodeRecordBody, type SnapshotMark, type WalBatch } from './batch.js'
import { readEntireFile, type WalFile, type WalFiles } from './files.js'
import type { RaftDisk } from './raft-disk.js'
import { scanRecords } from './record.js'
import { damagedLogRemedy } from './recover.js'
import { ReplayError, type WalContents, WalReplay } from './replay.js'
import { decodeSegmentHeader, type SegmentHeader, segmentHeaderBytes, segmentName, segmentSeq } from './segment.js'
import type { SnapshotId } from './snapshot-reader.js'
import { SnapshotStore } from './snapshots.js'

export interface WalDamage {
  readonly file: string
  readonly offset?: number
  readonly why: string
  /** A description of the lost data. */
  readonly lost: string
  readonly remedy: string
}

export interface SegmentReport {
  readonly file: string
  /** Undefined if the header is invalid. */
  readonly header: SegmentHeader | undefined
  readonly records: number
  readonly entries: number
  /** The first and last entry in this file; undefined if it has none. */
  readonly first: SnapshotId | undefined
  readonly last: SnapshotId | undefined
  /** The size of the header and the valid records, without the preallocated zeros. */
  readonly sizeBytes: number
  /** `torn`: the last write was incomplete and never acknowledged. The next start truncates it. */
  readonly tail: 'clean' | 'sealed' | 'torn' | 'damaged'
}

export interface SnapshotReport extends SnapshotId {
  /** `current`: what the log refers to. `newer`: never finished, removed at the next start. */
  readonly state: 'current' | 'older' | 'newer'
  readonly chunks: number
  readonly sizeBytes: number
}

export interface LogReport {
  readonly segments: readonly SegmentReport[]
  readonly snapshots: readonly SnapshotReport[]
  readonly hardState: HardState | undefined
  readonly snapshot: SnapshotMark | undefined
  readonly lastIndex: number
  /** Term of the last entry. The log with the higher last term is more up to date, regardless of length (thesis §3.6.1). */
  readonly lastTerm: number
  /** Empty when a peer can start on this directory. */
  readonly damage: readonly WalDamage[]
}

/** One item of a record, with its location. */
export type LogItem = { readonly file: string; readonly offset: number } & (
  | { readonly type: 'entry'; readonly entry: Entry; readonly replaced: boolean }
  | { readonly type: 'snapshot'; readonly mark: SnapshotMark }
  | { readonly type: 'hardState'; readonly hardState: HardState }
  | { readonly type: 'seal' }
)

interface ScannedSegment {
  readonly path: string
  readonly seq: number
  readonly header: SegmentHeader | undefined
  readonly items: readonly { readonly offset: number; readonly batch: WalBatch | 'seal' }[]
  readonly records: number
  readonly sizeBytes: number
  readonly crc: number
  readonly sealed: boolean
  readonly torn: boolean
  readonly damage: { readonly offset: number; readonly why: string } | undefined
}

/** Checks every record of every segment and snapshot under `dir`. @throws the error of the file system when a file cannot be read */
export async function inspectLog(dir: string): Promise<LogReport> {
  const logDir = join(dir, 'log')
  const found = await readSegments(logDir)
  const { contents, damage } = evaluate(logDir, found)
  const snapshots = await inspectSnapshots(join(dir, 'snapshots'), contents.snapshot, damage)
  if (contents.hardState === undefined && snapshots.length > 0) {
    damage.push({
      file: logDir,
      why: 'the log is missing, though snapshots of it exist',
      lost: 'term, vote and entries',
      remedy: damagedLogRemedy,
    })
  }
  return {
    segments: found.map(reportOf),
    snapshots,
    hardState: contents.hardState,
    snapshot: contents.snapshot,
    lastIndex: contents.entries.at(-1)?.index ?? contents.snapshot?.index ?? 0,
    lastTerm: contents.entries.at(-1)?.term ?? contents.snapshot?.term ?? 0,
    damage,
  }
}

/**
 * Lists the items of all valid records in write order.
 * @throws the error of the file system when a file cannot be read
 */
export async function listLog(dir: string): Promise<readonly LogItem[]> {
  const logDir = join(dir, 'log')
  const found = await readSegments(logDir)
  const { contents } = evaluate(logDir, found)
  const covered = contents.snapshot?.index ?? 0
  const termOf = new Map(contents.entries.map(({ index, term }) => [index, term]))
  return found.flatMap(({ path: file, items }) =>
    items.flatMap(({ offset, batch }): LogItem[] => {
      if (batch === 'seal') return [{ file, offset, type: 'seal' }]
      const { snapshot: mark, entries = [], hardState } = batch
      return [
        ...(mark === undefined ? [] : [{ file, offset, type: 'snapshot' as const, mark }]),
        ...entries.map((entry) => {
          const replaced = entry.index > covered && termOf.get(entry.index) !== entry.term
          return { file, offset, type: 'entry' as const, entry, replaced }
        }),
        ...(hardState === undefined ? [] : [{ file, offset, type: 'hardState' as const, hardState }]),
      ]
    }),
  )
}

/** What a peer would find in its log and snapshots at its start. @throws the error of the file system when a file cannot be read */
export async function readLog(
  dir: string,
): Promise<{ readonly contents: WalContents; readonly disk: Pick<RaftDisk, 'readSnapshot'> }> {
  const logDir = join(dir, 'log')
  const { contents } = evaluate(logDir, await readSegments(logDir))
  const snapshots = await SnapshotStore.open({ dir: join(dir, 'snapshots'), files: readOnlyFiles })
  return { contents, disk: { readSnapshot: (id) => snapshots.read(id) } }
}

async function readSegments(logDir: string): Promise<readonly ScannedSegment[]> {
  const seqs = (await readOnlyFiles.list(logDir)).map(segmentSeq).filter((seq) => seq !== undefined)
  const found: ScannedSegment[] = []
  for (const seq of seqs.sort((a, b) => a - b)) found.push(await readSegment(join(logDir, segmentName(seq)), seq))
  return found
}

async function readSegment(path: string, seq: number): Promise<ScannedSegment> {
  const contents = await readEntireFile(readOnlyFiles, path)
  const bytes = Buffer.from(contents.buffer, contents.byteOffset, contents.byteLength)
  const head = decodeSegmentHeader(bytes)
  if (head.state === 'bad') {
    const damage = { offset: 0, why: head.reason }
    return { path, seq, header: undefined, items: [], records: 0, sizeBytes: 0, crc: 0, sealed: false, torn: false, damage }
  }
  const { records, crc, tail } = scanRecords(bytes, segmentHeaderBytes, head.crc)
  const items: { readonly offset: number; readonly batch: WalBatch | 'seal' }[] = []
  let damage = tail.state === 'corrupt' ? { offset: tail.offset, why: tail.reason } : undefined
  for (const { offset, payload } of records) {
    try {
      if (items.at(-1)?.batch === 'seal') throw new Error('it follows the seal of the segment')
      const body = decodeRecordBody(payload)
      if (body.type === 'seal') items.push({ offset, batch: 'seal' })
      else for (const batch of body.batches) items.push({ offset, batch })
    } catch (error) {
      damage = { offset, why: `the record does not decode: ${messageOf(error)}` }
      break
    }
  }
  const sealed = items.at(-1)?.batch === 'seal'
  const torn = tail.state === 'torn'
  return { path, seq, header: head.header, items, records: records.length, sizeBytes: tail.offset, crc, sealed, torn, damage }
}

/** Applies the startup checks of recover.ts, but reports every failure instead of only the first. */
function evaluate(
  logDir: string,
  found: readonly ScannedSegment[],
): { readonly contents: WalContents; readonly damage: WalDamage[] } {
  const damage: WalDamage[] = []
  const report = (at: { file: string; offset?: number }, why: string, before: ScannedSegment | undefined): void => {
    const last = before === undefined ? undefined : lastEntryOf(before)
    const lost = last === undefined ? 'what this file held' : `whatever followed entry ${last.index} of term ${last.term}`
    damage.push({ ...at, why, lost, remedy: damagedLogRemedy })
  }
  found.forEach((each, i) => {
    const { path: file, seq, header, sealed, torn } = each
    const [before, next] = [found[i - 1], found[i + 1]]
    if (before !== undefined && seq !== before.seq + 1) {
      report({ file: join(logDir, segmentName(before.seq + 1)) }, 'the segment is missing', before)
    }
    if (each.damage !== undefined) report({ file, offset: each.damage.offset }, each.damage.why, each)
    else if (header !== undefined && header.seq !== seq)
      report({ file, offset: 0 }, `the file holds segment ${header.seq}`, before)
    else if (header !== undefined && before?.sealed && seq === before.seq + 1 && header.previousCrc !== before.crc) {
      report({ file, offset: 0 }, 'the segment does not continue the one before it', before)
    } else if (next === undefined && sealed) {
      report({ file: join(logDir, segmentName(seq + 1)) }, 'the segment is missing', each)
    } else if (next !== undefined && !sealed && !isUnfinishedRotation(next, found)) {
      const reason = torn ? 'its last record was cut short' : 'the segment ends without its seal'
      report({ file, offset: each.sizeBytes }, `${reason}, and later segments exist`, each)
    }
  })
  return { contents: replayed(logDir, found, damage), damage }
}

/** A rotation that a crash cut short leaves a last segment with nothing but a copy of the state. */
function isUnfinishedRotation(segment: ScannedSegment, found: readonly ScannedSegment[]): boolean {
  return segment === found.at(-1) && segment.records <= 1 && !segment.torn && segment.damage === undefined
}

function replayed(logDir: string, found: readonly ScannedSegment[], damage: WalDamage[]): WalContents {
  const replay = new WalReplay()
  for (const { items } of found) for (const { batch } of items) if (batch !== 'seal') replay.apply(batch)
  try {
    return replay.contents()
  } catch (error) {
    if (!(error instanceof ReplayError)) throw error
    // If damage was already reported, the replay error is only its consequence.
    if (damage.length === 0) damage.push({ file: logDir, why: error.message, lost: 'those entries', remedy: damagedLogRemedy })
    return { hardState: undefined, snapshot: undefined, entries: [] }
  }
}

async function inspectSnapshots(
  dir: string,
  current: SnapshotMark | undefined,
  damage: WalDamage[],
): Promise<readonly SnapshotReport[]> {
  const snapshots = await SnapshotStore.open({ dir, files: readOnlyFiles })
  const reports: SnapshotReport[] = []
  if (current !== undefined && !snapshots.has(current)) {
    damage.push({
      file: dir,
      why: `the snapshot at ${current.index} that the log refers to is missing`,
      lost: `entries 1 to ${current.index}`,
      remedy: damagedLogRemedy,
    })
  }
  for (const id of snapshots.list()) {
    const isCurrent = current?.index === id.index && current.term === id.term
    let [chunks, sizeBytes] = [0, 0]
    try {
      for await (const chunk of snapshots.read(id)) {
        chunks++
        sizeBytes += chunk.length
      }
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_CORRUPT')) throw error
      const { file, offset } = error.detail
      damage.push({
        file,
        ...(offset !== undefined && { offset }),
        why: 'the snapshot is damaged',
        lost: isCurrent ? `entries 1 to ${id.index}` : 'nothing: the log does not need this snapshot',
        remedy: isCurrent ? damagedLogRemedy : 'remove the file',
      })
    }
    const state = isCurrent ? 'current' : id.index > (current?.index ?? 0) ? 'newer' : 'older'
    reports.push({ index: id.index, term: id.term, state, chunks, sizeBytes })
  }
  return reports
}

function reportOf(found: ScannedSegment): SegmentReport {
  const entries = found.items.flatMap(({ batch }) => (batch === 'seal' ? [] : (batch.entries ?? [])))
  const tail = found.damage !== undefined ? 'damaged' : found.sealed ? 'sealed' : found.torn ? 'torn' : 'clean'
  const [first, last] = [entries[0], entries.at(-1)]
  return {
    file: found.path,
    header: found.header,
    records: found.records,
    entries: entries.length,
    first: first && { index: first.index, term: first.term },
    last: last && { index: last.index, term: last.term },
    sizeBytes: found.sizeBytes,
    tail,
  }
}

function lastEntryOf({ items }: ScannedSegment): Entry | undefined {
  return items.flatMap(({ batch }) => (batch === 'seal' ? [] : (batch.entries ?? []))).at(-1)
}

/** A read-only view of the disk that hides temporary and partial files. */
const readOnlyFiles: WalFiles = {
  makeDir: async () => undefined,
  list: async (dir) => {
    const isThere = await access(dir, constants.R_OK).then(
      () => true,
      (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? false : Promise.reject(error)),
    )
    return isThere ? (await readdir(dir)).filter((name) => !/\.(tmp|part)$/.test(name)) : []
  },
  open: async (path): Promise<WalFile> => {
    const handle = await open(path, 'r')
    return {
      read: async (position, sizeBytes) => {
        const buffer = Buffer.allocUnsafeSlow(sizeBytes)
        let done = 0
        while (done < sizeBytes) {
          const { bytesRead } = await handle.read(buffer, done, sizeBytes - done, position + done)
          if (bytesRead === 0) break
          done += bytesRead
        }
        return buffer.subarray(0, done)
      },
      size: async () => (await handle.stat()).size,
      close: () => handle.close(),
      write: reject,
      truncate: reject,
      sync: reject,
    }
  },
  create: reject,
  rename: reject,
  remove: reject,
  syncDir: reject,
}

function reject(): Promise<never> {
  return Promise.reject(new Error('this directory is opened read-only'))
}
