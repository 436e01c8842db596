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

/** Where a member stands in its roster. */
export interface Place {
  readonly roster: object;
  member: unknown;
  previous: Place | undefined;
  next: Place | undefined;
}

/** Such a set, as a linked list. Each member can join only one roster, and only once. */
export class Roster<T extends { place: Place | undefined }> {
  size = 0;
  private last: Place | undefined = undefined;

  add(member: T): this {
    member.place = { roster: this, member, previous: this.last, next: undefined };
    if (this.last) this.last.next = member.place;
    this.last = member.place;
    this.size++;
    return this;
  }

  has(member: T): boolean {
    return member.place?.roster === this;
  }

  delete(member: T): boolean {
    const { place } = member;
    if (place?.roster !== this) return false;
    if (place.previous) place.previous.next = place.next;
    if (place.next) place.next.previous = place.previous;
    else this.last = place.previous;
    member.place = place.member = place.previous = place.next = undefined;
    this.size--;
    return true;
  }

  /** The oldest comes first. It skips those that join or leave meanwhile. */
  *[Symbol.iterator](): Iterator<T> {
    const members: T[] = [];
    for (let place = this.last; place; place = place.previous) members.push(place.member as T);
    for (const member of members.reverse()) if (this.has(member)) yield member;
  }
}
