/** A map that usually has one entry, for which a `Map` would allocate 200 bytes and hash the key. It keeps the order of insertion. */
export class SmallMap<Value> {
  #firstKey: string | undefined;
  #firstValue: Value | undefined;
  #later: Map<string, Value> | undefined;

  get size(): number {
    return Number(this.#firstKey !== undefined) + (this.#later?.size ?? 0);
  }

  get(key: string): Value | undefined {
    return key === this.#firstKey ? this.#firstValue : this.#later?.get(key);
  }

  set(key: string, value: Value): this {
    if (this.#later === undefined) this.#firstKey ??= key;
    if (key === this.#firstKey) this.#firstValue = value;
    else this.#later = (this.#later ?? new Map<string, Value>()).set(key, value);
    return this;
  }

  delete(key: string): void {
    if (key === this.#firstKey) this.#firstKey = undefined;
    else this.#later?.delete(key);
  }

  forEach(visit: (value: Value, key: string) => void): void {
    if (this.#firstKey !== undefined) visit(this.#firstValue as Value, this.#firstKey);
    this.#later?.forEach(visit);
  }

  *values(): Generator<Value> {
    if (this.#firstKey !== undefined) yield this.#firstValue as Value;
    yield* this.#later?.values() ?? [];
  }
}
