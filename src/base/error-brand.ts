/**
 * Makes `instanceof` recognize the errors of another copy of the package, such as Next.js loads for each route. Subclasses keep the
 * ordinary check.
 * @param key names a registered symbol. Releases share it, so it never changes.
 */
export function brandErrorClass(errorClass: { readonly prototype: Error }, key: string): void {
  const brand = Symbol.for(key)
  Object.defineProperty(errorClass.prototype, brand, { value: true })
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      return this === errorClass ? brand in Object(value) : Object[Symbol.hasInstance].call(this, value)
    },
  })
}
