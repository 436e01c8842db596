"""`ctx.map`. Its run starts batches, which are runs of the SDK's own function, and each batch starts a child for each item.

A batch that runs out of items gives its free slots back by a signal, and the map passes them on. So a slow item holds only one.
What the runs exchange, and the order of their commands, are parts of the history format.
"""
