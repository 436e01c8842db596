import XCTest

@testable import RaftoralObjectStores

final class XMLAnswerTests: XCTestCase {
    func testOnlyAWholeDocumentIsRead() {
        let bytes = Array(
            "\n <?xml version='1.0'?>\n<s:a x='/'> <b>&lt;&#233;<!-- <b> -->&#x41;<![CDATA[&]]]></b><b /><c><b>1</b></c></s:a>"
                .utf8)
        XCTAssertEqual(XMLAnswer(bytes)?.all("/a/b"), ["<éA&]", ""])
        for count in bytes.indices { XCTAssertNil(XMLAnswer(Array(bytes[..<count]))) }
    }

    func testMalformedAndOversizedDocumentsAreRefused() {
        let depth = XMLAnswer.xmlPathByteCountMax / 2 + 1
        let deep = String(repeating: "<a>", count: depth) + String(repeating: "</a>", count: depth)
        let wide = "<a>" + String(repeating: "<b/>", count: XMLAnswer.xmlTextCountMax + 1) + "</a>"
        let typed = ["<!DOCTYPE a><a/>", "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>"]
        for text in ["<a></b>", "</a>", "<>", "<a>&b;</a>", "<a>&#xD800;</a>", deep, wide] + typed {
            XCTAssertNil(XMLAnswer(Array(text.utf8)), String(text.prefix(40)))
        }
    }
}
