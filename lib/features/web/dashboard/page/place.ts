/**
 * Keeps the visitor's place in the browser's history entry, so that reload, Back and Forward return to it. The address says what a
 * page shows, and can be shared. The entry's state has the rest: scroll positions, what is expanded, and the page of a list.
 */
import type { TargetedEvent } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'

type Place = Readonly<Record<string, unknown>>

/** Browsers refuse more than about ten writes a second. */
const saveEveryMs = 150

let place: Place = {}
let saving: ReturnType<typeof setTimeout> | undefined
/** Set from the arrival at a place until the visitor moves on. `reachedY` is as far as the page could scroll so far. */
let restoring: { readonly y: number; reachedY: number } | undefined
let redraw = (): void => undefined

/** Like `useState`, for a part of the place. `key` must be unique within a page. */
export function useKept<T>(key: string, initial: T): [T, (value: T) => void] {
  const set = (value: T): void => {
    place = { ...place, [key]: value }
    save()
    redraw()
  }
  return [kept<T>(key) ?? initial, set]
}

/** The properties of a `details` element that stays as the visitor left it. */
export function useDisclosure(key: string, isOpenAtFirst = false) {
  const [open, setOpen] = useKept(key, isOpenAtFirst)
  const onToggle = ({ currentTarget }: TargetedEvent<HTMLDetailsElement>): void => {
    if (currentTarget.open !== open) setOpen(currentTarget.open)
  }
  return { open, onToggle }
}

export function kept<T>(key: string): T | undefined {
  return place[key] as T | undefined
}

/** For a value that changes with every frame, and needs no rendering. */
export function keepSoon(key: string, value: unknown): void {
  if (JSON.stringify(place[key]) === JSON.stringify(value)) return
  place = { ...place, [key]: value }
  saving ??= setTimeout(save, saveEveryMs)
}

/** Changes the address of the current entry, and keeps its place. */
export function replaceAddress(hash: string): void {
  save(hash)
  redraw()
}

/** While this is true, nothing else may scroll the page. */
export function isRestoringScroll(): boolean {
  return restoring !== undefined
}

/** Renders the caller again whenever the entry, its address or its place changes. The root component calls it. */
export function useHistoryEntry(): void {
  const [, setDrawn] = useState({})
  useState(() => arrive({}))
  useLayoutEffect(() => {
    redraw = () => setDrawn({})
    history.scrollRestoration = 'manual'
    const stop = new AbortController()
    const options = { signal: stop.signal, capture: true }
    const onTravel = (): void => {
      // A link within a page, such as to one job of a list, stays at its place.
      arrive(place.page === pageOf(location.hash) ? place : {})
      redraw()
    }
    addEventListener('popstate', onTravel, options)
    addEventListener('scroll', noteScroll, { signal: stop.signal })
    addEventListener('keydown', stopRestoring, options)
    addEventListener('click', beforeClick, options)
    // The page reaches its height only as its data arrives, which is why the browser cannot restore the position by itself.
    const sizes = new ResizeObserver(restoreScroll)
    sizes.observe(document.body)
    return () => {
      stop.abort()
      sizes.disconnect()
    }
  }, [])
  useLayoutEffect(restoreScroll)
}

/** The address without its query. */
export function pageOf(hash: string): string {
  return hash.replace(/^#?\/?([^?]*).*/, '#/$1')
}

/** @param inherited The place of an entry that has none yet. */
function arrive(inherited: Place): void {
  const own: Place | undefined = history.state?.place
  place = own ?? { ...inherited, page: pageOf(location.hash) }
  if (own === undefined) save()
  if (own === undefined && inherited.page !== undefined) return
  restoring = { y: kept<number>('scrollY') ?? 0, reachedY: scrollY }
  // Otherwise the browser would scroll as panels appear, which looks like the visitor's own scrolling.
  document.documentElement.style.overflowAnchor = 'none'
}

function save(hash?: string): void {
  clearTimeout(saving)
  saving = undefined
  history.replaceState({ place }, '', hash)
}

function restoreScroll(): void {
  if (restoring === undefined || hasVisitorScrolled()) return
  scrollTo({ top: restoring.y })
  restoring.reachedY = scrollY
}

/** A page that shrinks also moves, to its end. */
function hasVisitorScrolled(): boolean {
  const { scrollHeight, clientHeight } = document.documentElement
  if (restoring === undefined) return true
  const isPushed = scrollY < restoring.reachedY && scrollY >= scrollHeight - clientHeight - 1
  return Math.abs(scrollY - restoring.reachedY) >= 1 && !isPushed
}

function noteScroll(): void {
  if (!hasVisitorScrolled()) return
  stopRestoring()
  keepSoon('scrollY', scrollY)
}

/** The click may leave the entry, which cannot be written afterwards. */
function beforeClick(): void {
  stopRestoring()
  keepSoon('scrollY', scrollY)
  if (saving !== undefined) save()
}

function stopRestoring(): void {
  restoring = undefined
  document.documentElement.style.overflowAnchor = ''
}
