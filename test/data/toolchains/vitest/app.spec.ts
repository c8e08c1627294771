import { createPeer } from 'skein'
import { createQueue } from 'skein/queue'
import { expect, test } from 'vitest'
import { expected, tour } from './tour.cjs'

test.each([false, true])('completes a job and finds all files, with thread: %s', { timeout: 120_000 }, async (thread) => {
  expect(await tour({ createPeer, createQueue }, thread)).toStrictEqual(expected)
})
