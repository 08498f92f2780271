// What JavaScript's own collections lack: grouping, binary search, and a queue whose values can leave at any place.

/** As `Map.groupBy`, which Node 20 lacks. The groups and their items keep their order. */
export function groupBy<T, Key>(items: Iterable<T>, keyOf: (item: T) => Key): Map<Key, T[]> {
  const groups = new Map<Key, T[]>()
  for (const item of items) {
    const key = keyOf(item)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return groups
}

/** The length of the prefix for which `holds` is true, by binary search. It must be false for every later index. */
export function countWhile(length: number, holds: (index: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** A value's place in one LinkedQueue. The value keeps it for life, so that entering and leaving the queue allocates nothing. */
export class QueueNode<T> {
  readonly value: T
  /** The next three fields belong to the queue. */
  isQueued = false
  previous: QueueNode<T> | null = null
  next: QueueNode<T> | null = null

  constructor(value: T) {
    this.value = value
  }
}

/** An ordered set like `Set`, for values that enter and leave it all the time: it needs no hashing and is never rebuilt. */
export class LinkedQueue<T> {
  #first: QueueNode<T> | null = null
  #last: QueueNode<T> | null = null

  /** To delete nodes while walking the queue, read `next` first. */
  get first(): QueueNode<T> | null {
    return this.#first
  }

  /** Adds the node at the end, unless it is queued already. */
  add(node: QueueNode<T>): void {
    if (!node.isQueued) this.#link(node, this.#last, null)
  }

  /** Adds or moves the node to the front. */
  addFirst(node: QueueNode<T>): void {
    this.delete(node)
    this.#link(node, null, this.#first)
  }

  delete(node: QueueNode<T>): void {
    if (!node.isQueued) return
    const { previous, next } = node
    if (previous === null) this.#first = next
    else previous.next = next
    if (next === null) this.#last = previous
    else next.previous = previous
    node.isQueued = false
    node.previous = null
    node.next = null
  }

  /** Removes and returns the first value; null if the queue is empty. */
  shift(): T | null {
    const node = this.#first
    if (node === null) return null
    this.delete(node)
    return node.value
  }

  #link(node: QueueNode<T>, previous: QueueNode<T> | null, next: QueueNode<T> | null): void {
    node.isQueued = true
    node.previous = previous
    node.next = next
    if (previous === null) this.#first = node
    else previous.next = node
    if (next === null) this.#last = node
    else next.previous = node
  }
}
