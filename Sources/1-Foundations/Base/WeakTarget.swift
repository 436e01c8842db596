/// Takes the weak references in place of an object that is retained often. After the first weak reference to an object, Swift
/// keeps its counts in a side table, which doubles the cost of each retain and release.
///
/// Only that object may hold this one strongly.
package final class WeakTarget<Object: AnyObject> {
    package unowned let object: Object

    package init(_ object: Object) { self.object = object }
}
