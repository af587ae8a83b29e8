const DELETIONS_MIN = 256;

/**
 * A map whose values are deleted soon. Once V8 has promoted a `Map` to the old generation, the tables that the map has outgrown keep
 * their deleted values alive until a full collection. Copying the map now and then keeps it young.
 */
export class ShortLivedMap<Value> {
  #map = new Map<string, Value>();
  #deletions = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: string): Value | undefined {
    return this.#map.get(key);
  }

  set(key: string, value: Value): void {
    this.#map.set(key, value);
  }

  delete(key: string): void {
    this.#map.delete(key);
    if (++this.#deletions < DELETIONS_MIN + this.#map.size) return;
    this.#map = new Map(this.#map);
    this.#deletions = 0;
  }

  entries(): Iterable<[string, Value]> {
    return this.#map;
  }
}
