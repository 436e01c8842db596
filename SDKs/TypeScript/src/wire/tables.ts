// Collections that live long, and whose members change with each call or task.
//
// V8 often replaces the storage of such a `Map` or `Set`. The former storage is old garbage, which only a full collection finds.
// Until then it keeps its members alive, so each ended run and call would be copied into the old generation.

/** A map that lets go of a deleted value at once. It keeps the order of insertion. */
export class Table<K extends string | number, V extends object> {
  private readonly cells = new Map<K, { value?: V }>();

  get size(): number {
    return this.cells.size;
  }

  get(key: K): V | undefined {
    return this.cells.get(key)?.value;
  }

  set(key: K, value: V): void {
    this.cells.set(key, { value });
  }

  delete(key: K): boolean {
    const cell = this.cells.get(key);
    if (cell) cell.value = undefined;
    return cell !== undefined && this.cells.delete(key);
  }

  keys(): IterableIterator<K> {
    return this.cells.keys();
  }

  *values(): Generator<V> {
    for (const { value } of this.cells.values()) yield value as V;
  }
}

/** Such a set. Each member can join only one roster, and only once. */
export class Roster<T extends { place: object | undefined }> {
  private readonly places = new Set<{ member?: T } | undefined>();

  get size(): number {
    return this.places.size;
  }

  add(member: T): this {
    member.place = { member };
    this.places.add(member.place);
    return this;
  }

  has(member: T): boolean {
    return this.places.has(member.place);
  }

  delete(member: T): boolean {
    if (!this.places.delete(member.place)) return false;
    (member.place as { member?: T }).member = undefined;
    return true;
  }

  /** The oldest comes first. It skips those that join or leave meanwhile. */
  *[Symbol.iterator](): Iterator<T> {
    for (const place of [...this.places]) if (place?.member) yield place.member;
  }
}
