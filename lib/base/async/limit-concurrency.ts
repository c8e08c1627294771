import { Semaphore } from './semaphore.js'

/** Returns a function that runs at most `atOnceMax` jobs at a time, in order of arrival. */
export function limitConcurrency(atOnceMax: number): <T>(job: () => Promise<T>) => Promise<T> {
  const semaphore = new Semaphore(atOnceMax)
  return (job) => semaphore.pass(job)
}
