// Tunes V8's garbage collector, above all for a server. V8 counts buffers towards heap growth, and lets a small heap grow by only 8 MB between
// full GCs. A broker has a small heap and allocates many buffers, so V8 would collect constantly. This file lets the heap grow by a fixed
// amount (the headroom) instead.
// V8 also does not know how full a container is. If the process comes close to a small memory limit, this file turns on
// --optimize-for-size, which saves memory and costs CPU time.
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import type { Timer } from '../../../base/clock.ts'

/** The most that a small heap may grow between full GCs. More gains nothing: V8 also starts one after 64 MiB of new buffers. */
const HEADROOM_MAX_BYTES = 128 * 1024 * 1024
const MEMORY_TO_HEADROOM_RATIO = 16
/** V8's --heap-growing-percent is relative to the heap size, so it is recomputed at this interval. */
const FLAG_UPDATE_INTERVAL_MS = 1_000
/** This value of --heap-growing-percent restores V8's own heuristic. */
const V8_DEFAULT_GROWING_PERCENT = 0
/** Below this limit, the garbage and the free pages that V8 keeps are a large share of the memory. */
const SMALL_MEMORY_BYTES = 512 * 1024 * 1024
/** Saving memory costs CPU time, so it begins only when the resident memory exceeds this share of the limit. */
const SAVING_SHARE = 0.75
/**
 * The HTTP gateway begins to save earlier. Readers that connect together can add a fifth of a small limit between two updates of the flags.
 */
const GATEWAY_SAVING_SHARE = 0.6

/** What Node 22 allows both halves of the young generation. Node 24 allows four times as much. */
const YOUNG_GENERATION_MAX_BYTES = 32 * 1024 * 1024
const YOUNG_GENERATION_CHECK_INTERVAL_MS = 50

export interface JsEngine {
  readonly flags: readonly string[]
  heapBytes(): number
  residentBytes(): number
  setFlag(flag: string): void
}

const V8: JsEngine = {
  flags: process.execArgv,
  heapBytes: () => getHeapStatistics().used_heap_size,
  residentBytes: readResidentBytes,
  // Bun does not use V8, and would throw.
  setFlag: process.versions['bun'] === undefined ? setFlagsFromString : () => {},
}

/**
 * Makes full GCs rarer by letting a small heap grow by a fixed amount between them, until cancelled. A larger heap grows as V8
 * decides. Near a small memory limit, V8 saves memory instead of time. Does nothing if the user set --heap-growing-percent.
 */
export function tuneHeap(memoryMaxBytes: number, engine: JsEngine = V8, savingShare = SAVING_SHARE): Timer {
  if (isTunedByUser(engine)) return { cancel: () => {} }
  const headroomBytes = Math.min(HEADROOM_MAX_BYTES, memoryMaxBytes / MEMORY_TO_HEADROOM_RATIO)
  const maySave =
    memoryMaxBytes < SMALL_MEMORY_BYTES && !engine.flags.some((flag) => /optimize[-_]for[-_]size/.test(flag))
  // Set the V8 flags even if their values are unchanged: another node in this process may have reset them when it stopped.
  const set = (percent: number, isSaving: boolean): void => {
    engine.setFlag(`--heap-growing-percent=${percent}`)
    if (maySave) engine.setFlag(isSaving ? '--optimize-for-size' : '--no-optimize-for-size')
  }
  // With a headroom of 128 MiB, a heap of 40 MiB may grow by 300 %. A heap above the headroom gets 0, which is V8's default.
  const update = (): void =>
    set(
      100 * Math.floor(headroomBytes / engine.heapBytes()),
      maySave && engine.residentBytes() > savingShare * memoryMaxBytes,
    )
  // Delay the first update: a flag change invalidates Node's code cache, which would slow startup.
  const interval = setInterval(update, FLAG_UPDATE_INTERVAL_MS).unref()
  return {
    cancel() {
      clearInterval(interval)
      set(V8_DEFAULT_GROWING_PERCENT, false)
    },
  }
}

/**
 * As `tuneHeap`, for a process that runs only the HTTP gateway. With a small memory limit, this also turns off inlining in V8's mid-tier
 * compiler (Maglev). In Node 24, that inlining takes 20 MB or more at times, which malloc then keeps. The top-tier compiler still inlines.
 */
export function tuneGatewayHeap(memoryMaxBytes: number, engine: JsEngine = V8): Timer {
  if (memoryMaxBytes < SMALL_MEMORY_BYTES && !isTunedByUser(engine)) engine.setFlag('--no-maglev-inlining')
  return tuneHeap(memoryMaxBytes, engine, GATEWAY_SAVING_SHARE)
}

/**
 * For a command through which records only pass. A larger young generation would cost it 100 MB and gain no speed. V8 reads the limit for
 * its size only at the start, so this stops its growth instead.
 */
export function limitYoungGeneration(): Timer {
  const interval = setInterval(() => {
    const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
    if ((young?.space_size ?? 0) < YOUNG_GENERATION_MAX_BYTES) return
    V8.setFlag('--semi-space-growth-factor=1')
    clearInterval(interval)
  }, YOUNG_GENERATION_CHECK_INTERVAL_MS).unref()
  return { cancel: () => clearInterval(interval) }
}

function isTunedByUser({ flags }: JsEngine): boolean {
  return flags.some((flag) => /^--heap[-_]growing[-_]percent/.test(flag))
}

function readResidentBytes(): number {
  try {
    return process.memoryUsage.rss()
  } catch {
    // Linux reads it from /proc, which fails while the process has no free file descriptor.
    return 0
  }
}
