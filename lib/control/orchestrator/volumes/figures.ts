import { sizesByName } from '../../../protocol/store/nouns/disk/queries.js'
import { newestGoodCopies } from '../../../protocol/store/nouns/transfer/queries.js'
import type { View } from '../../../protocol/store/view.js'
import { overdueCopies } from './schedules.js'

interface DataFigures {
  readonly sizeBytes?: number
  readonly copiedAt?: Date
  readonly isCopyOverdue?: boolean
}

export function figuresOfData(view: View, wallMs: number): (name: string) => DataFigures {
  const [sizes, copies, overdue] = [sizesByName(view), newestGoodCopies(view), overdueCopies(view, wallMs)]
  return (name) => {
    const [sizeBytes, newest] = [sizes.get(name), copies.get(name)]
    return {
      ...(sizeBytes !== undefined && { sizeBytes }),
      ...(newest && { copiedAt: new Date(newest.atMs) }),
      ...(overdue.has(name) && { isCopyOverdue: true }),
    }
  }
}
