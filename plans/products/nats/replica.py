"""Lists the messages that one server has stored: `replica.py STORE_DIR`.

No request selects a replica, so this reads the blocks of the file store. A record has its length, whose
top bit says that it has headers, then its sequence number, its time, the length of its subject, the
subject, the message and a checksum.
"""

import struct
import sys
from pathlib import Path

HEADER = struct.Struct("<IQQH")
CHECKSUM_BYTES = 8

for block in sorted(Path(sys.argv[1]).glob("jetstream/*/streams/*/msgs/*.blk")):
    data, start = block.read_bytes(), 0
    while start + HEADER.size <= len(data):
        length, sequence, _, subject_length = HEADER.unpack_from(data, start)
        end = start + (length & 0x7FFFFFFF)
        if not start + HEADER.size < end <= len(data):
            break
        content = data[start + HEADER.size : end - CHECKSUM_BYTES]
        print(block.parts[-3] + "/" + str(sequence), content[:subject_length], content[subject_length:])
        start = end
