import RaftoralBase
import RaftoralProtoJSON
import RaftoralTransport

// The first line of the input is a FileDescriptorSet. Each further one is `json TYPE MESSAGE` or `message TYPE JSON`, and gets a
// line with the result, or with `!` and the failure. Sets, messages and JSON are in base64.

func decoded(_ text: Substring) -> [UInt8] { Base64.decode(eitherAlphabet: Array(text.utf8)) ?? [] }

let schema = Schema(descriptorSets: [decoded((readLine() ?? "")[...])])
var transcoder = Transcoder(schema: schema, requestByteCountMax: 4 << 20)
transcoder.shorthandReading = .never
transcoder.writesShorthand = false
while let words = readLine()?.split(separator: " ", omittingEmptySubsequences: false) {
    guard words.count == 3, let type = schema.messages[String(words[1])] else {
        print("!unknown type")
        continue
    }
    do throws(JSONFailure) {
        let input = decoded(words[2])
        let output =
            try words[0] == "json" ? transcoder.json(type, message: input) : transcoder.message(type, json: input)
        print(String(decoding: Base64.encode(output), as: UTF8.self))
    } catch {
        print("!\(error)".debugDescription.dropFirst().dropLast())
    }
}
