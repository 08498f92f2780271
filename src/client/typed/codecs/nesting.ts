import { TOO_DEEP } from '../../../model/bounded-json.ts'
import { VALUE_DEPTH_MAX } from '../../../model/limits.ts'

/** Counts the arrays and objects around the part that a walk through a value has reached, and ends the walk at the limit. */
export class Nesting {
  #depth = 0

  enter(): void {
    if (++this.#depth > VALUE_DEPTH_MAX) throw new TypeError(`it ${TOO_DEEP}`)
  }

  leave(): void {
    this.#depth--
  }
}
