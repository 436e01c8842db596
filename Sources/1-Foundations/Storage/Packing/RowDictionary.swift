/// The zstd dictionary of packed rows (RFC 8878, section 5). It is part of the disk format: stored rows cannot be read if one
/// byte of it changes. A better dictionary needs a new `PackedRow.Form`.
enum RowDictionary {
    static var bytes: [UInt8] { tables + phrases.joined().unicodeScalars.map { UInt8($0.value) } }

    /// The header and the entropy tables, which `ZDICT_finalizeDictionary` has computed from runs of Go, Python and Swift workflows.
    private static let tables: [UInt8] = [
        0x37, 0xA4, 0x30, 0xEC, 0x54, 0x46, 0x41, 0x52, 0x47, 0x10, 0x98, 0x34, 0xE3, 0x06, 0x00, 0x4C, 0x30, 0x21,
        0x8C, 0x81, 0xAE, 0xF0, 0xA4, 0xA0, 0xC8, 0x38, 0x76, 0x49, 0x18, 0x0C, 0x8C, 0x82, 0xF2, 0xF0, 0xDB, 0xFF,
        0x5E, 0xAE, 0xF5, 0x72, 0xAD, 0xCB, 0x37, 0x91, 0x15, 0x1E, 0x61, 0x55, 0x89, 0xA3, 0xF7, 0x9A, 0x48, 0x5D,
        0xD0, 0xD2, 0x92, 0x90, 0x44, 0x5C, 0xF1, 0xE2, 0x14, 0xA3, 0x53, 0xF1, 0x7C, 0x1F, 0xEE, 0x4A, 0xFE, 0x6D,
        0x45, 0x44, 0x0B, 0x2E, 0xFA, 0xB1, 0x99, 0x6C, 0x43, 0x02, 0x18, 0x10, 0x18, 0x14, 0x4C, 0xCD, 0xF6, 0x2D,
        0x06, 0x00, 0x04, 0xE0, 0x41, 0x11, 0x9A, 0x94, 0x90, 0x90, 0x8A, 0x0C, 0x48, 0xC1, 0x30, 0x48, 0x3C, 0x0C,
        0x82, 0xC1, 0x00, 0x01, 0x49, 0x84, 0x0A, 0x41, 0x38, 0x0C, 0x81, 0x48, 0x94, 0xC1, 0x42, 0x00, 0x90, 0x23,
        0xE0, 0x80, 0x00, 0x00, 0x00, 0x54, 0x27, 0x45, 0x83, 0xE2, 0x62, 0x04, 0x24, 0x12, 0x61, 0x3C, 0x1E, 0x85,
        0x44, 0xE2, 0x50, 0x40, 0x24, 0x12, 0xE7, 0xF1, 0x2C, 0x63, 0x06, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00,
        0x04, 0x00, 0x00, 0x00, 0x08, 0x00, 0x00, 0x00,
    ]

    /// Each scalar stands for one byte. The most frequent phrases come last, where their offsets are shortest.
    private static let phrases: [String] = [
        // Failures and stack traces.
        "Traceback (most recent call last):\n  File \"/usr/local/lib/python3.",
        "/site-packages/temporalio/worker/_activity.py\", line ", "_workflow_instance.py\", line ",
        ", in _execute_activity\n    return await ", "\n    raise ApplicationError(",
        "\n    at async /app/node_modules/@temporalio/worker/", "io.temporal.internal.java.base/java.util.concurrent.",
        "go.temporal.io/sdk/internal.", "ApplicationFailure: Exception", "TypeScriptSDK", "JavaSDK", "\u{12}\u{5}GoSDK",
        "activity StartToClose timeout\u{12}\u{6}Server", "Activity task failed", "Child Workflow execution failed",
        "activity error", "Encoded failure", "context deadline exceeded", "connection refused",
        "by parent close policy", "history-service",
        // Markers, and the search attributes of Temporal.
        "\n\u{D}LocalActivity\u{12}", "{\"ActivityID\":\"\",\"ActivityType\":\"\",\"ReplayTime\":\"20",
        "Z\",\"Attempt\":1,\"Backoff\":0}", "\n\u{13}core_local_activity\u{12}",
        "{\"seq\":1,\"attempt\":1,\"activity_id\":\"1\",\"activity_type\":\"\",\"complete_time\":{\"seconds\":", "1",
        ",\"nanos\":},\"backoff\":null,\"original_schedule_time\":{\"seconds\":1",
        "\n\ncore_patch\u{12}\n\npatch-data\u{12}", "\",\"deprecated\":false}",
        "\n\nSideEffect\u{12}\n\u{E}side-effect-id\u{12}",
        "\n\u{7}Version\u{12}\n\u{9}change-id\u{12}\n\u{7}version\u{12}",
        "\n\u{4}data\u{12}\n\u{6}result\u{12}\n\u{5}place\u{12}", "{\"position\":1,\"epoch\":1,\"attempt\":1}",
        "\n\u{12}raftoral/functions\u{10}\u{1}", "\n\u{15}TemporalChangeVersion\u{12}",
        "\n\u{15}TemporalScheduledById\u{12}", "\n\u{1A}TemporalScheduledStartTime\u{12}", "temporal-scheduler-",
        "\n\u{C}_tracer-data\u{12}", "{\"traceparent\":\"00-",
        // Words that are common in JSON.
        "{\"id\":\"\",\"name\":\"\",\"type\":\"\",\"status\":\"\",\"message\":\"\",\"value\":",
        ",\"amount\":,\"currency\":\"\",\"email\":\"\",\"url\":\"https://",
        "\",\"user_id\":\"\",\"customerId\":\"\",\"orderId\":\"\",\"created_at\":\"20",
        "\",\"timestamp\":,\"items\":[{\"data\":{\"error\":null,\"success\":true,\"",
        // SDKs.
        "\u{1A}\u{D}temporal-ruby\"\u{6}1.", "\u{1A}\u{F}temporal-dotnet\"\u{6}1.", "\u{1A}\u{D}temporal-java\"\u{6}1.",
        "\u{1A}\u{13}temporal-typescript\"\u{6}1.", "\u{1A}\u{F}temporal-python\"\u{6}1.",
        "\u{1A}\u{B}temporal-go\"\u{6}1.", "@temporalio/worker@1.", "Workflow", "Activity", "-task-queue", "-worker-",
        // The metadata of payloads.
        "\n\u{1C}\n\u{8}encoding\u{12}\u{10}binary/encrypted", "\n\u{11}encryption-key-id",
        "\n\u{1B}\n\u{8}encoding\u{12}\u{F}binary/protobuf", "\n\u{19}\n\u{8}encoding\u{12}\u{D}json/protobuf",
        "\n\u{B}messageType", "\n\u{18}\n\u{8}encoding\u{12}\u{C}binary/plain",
        "\n\u{19}\n\u{17}\n\u{8}encoding\u{12}\u{B}binary/null", "\n\u{10}\n\u{4}type\u{12}\u{8}Datetime",
        "\n\u{13}\n\u{4}type\u{12}\u{B}KeywordList",
        "\n\u{16}\n\u{8}encoding\u{12}\njson/plain\n\u{F}\n\u{4}type\u{12}\u{7}Keyword\u{12}",
        "\n\u{16}\n\u{8}encoding\u{12}\njson/plain\u{12}",
        // Default timeouts and retry policies, and fields that follow each other.
        "\n\u{7}default\u{12}", "\u{10}\u{1}2\0:\0B\0J", "B\0J\u{2}\u{8}\nr$01",
        "\u{90}\u{1}\u{1}\u{AA}\u{1}\0\u{BA}\u{1}", "\u{90}\u{1}\u{1}\u{AA}\u{1}\0\u{E2}\u{1}",
        "\u{10}\u{1}\u{12}\u{2}\u{8}\n\u{18}\u{1}\u{C}",
        ":\0B\0J\u{2}\u{8}<R\0X\u{4}b\u{11}\n\u{2}\u{8}\u{1}\u{11}\0\0\0\0\0\0\0@\u{1A}\u{2}\u{8}dh\u{1}\u{16}",
        "\u{12}\u{2}\u{8}\nH\u{1}\u{92}\u{1}$01", "\u{B0}\u{3}\u{1}\u{80}\n\u{1}",
    ]
}
